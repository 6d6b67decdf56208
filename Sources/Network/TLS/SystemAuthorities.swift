import MartletFiles
import MartletX509

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The authorities that the machine trusts, from the places where Go looks for them.
enum SystemAuthorities {
  /// The paths at which distributions keep the bundle of authorities.
  private static let files = [
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem", "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
  ]
  private static let directories = "/etc/ssl/certs:/etc/pki/tls/certs"

  /// Reads one bundle, and all files in the directories. Unreadable files and damaged entries are skipped.
  static func read() -> [Certificate] {
    var paths: [String] = [variable("SSL_CERT_FILE") ?? files.first { access($0, R_OK) == 0 } ?? ""]
    for directory in (variable("SSL_CERT_DIR") ?? directories).split(separator: ":") {
      paths += ((try? Files.list(String(directory))) ?? []).map { "\(directory)/\($0)" }
    }
    // A directory usually has several links to each file, and repeats the bundle.
    var seenFiles: Set<FileStamp> = []
    var seen: Set<String> = []
    var authorities: [Certificate] = []
    for path in paths where seenFiles.insert(FileStamp(path)).inserted {
      let content = try? TLSFiles.content(of: path, bytesMax: TLSFiles.certificateBytesMax)
      // A `TRUSTED CERTIFICATE` is omitted, because it may state distrust.
      authorities += PEMBlock.all(in: content ?? [])
        .filter {
          $0.label == "CERTIFICATE"
            && seen.insert(String(decoding: $0.text, as: UTF8.self)).inserted
        }
        .compactMap { $0.content.flatMap(Certificate.init(derEncoded:)) }
    }
    return authorities
  }

  private static func variable(_ name: String) -> String? {
    getenv(name).flatMap { $0.pointee == 0 ? nil : String(cString: $0) }
  }
}
