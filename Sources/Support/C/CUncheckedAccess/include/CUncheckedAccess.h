/// Extends `-enforce-exclusivity=unchecked`, which our optimized targets have in release builds, to the whole program.
/// A manifest cannot set the flags of other packages, and SwiftNIO's checks take a tenth of the instructions of a get.
/// Linking it is enough. Debug builds keep all checks. Only for the server program, never for a library.
