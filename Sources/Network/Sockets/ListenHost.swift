/// The host that a server listens on when its flag names one.
package enum ListenHost {
  /// Turns `localhost` into 127.0.0.1, as Go's servers do: resolvers name ::1 first, where clients that
  /// connect to 127.0.0.1 would not find the server. Any other host is returned unchanged.
  package static func resolved(_ host: String) -> String {
    host == "localhost" ? "127.0.0.1" : host
  }
}
