import MartletBase
import MartletDiscovery

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The resolver of the C library: the files and servers that the machine's other programs ask.
package struct SystemResolver: HostResolver {
  package init() {}

  /// The buffer size for the result of a reverse lookup.
  private static let answerBytesMax = 16 << 10

  package func names(of address: String) -> [String] {
    guard let bytes = HostNames.address(address) else { return [] }
    let first: [String] = firstNames(of: bytes)
    guard !first.isEmpty else { return [] }
    let listed: [String] = namesInHostsFile(of: bytes)
    return first + (listed.isEmpty ? (try? ServiceLookup.names(of: bytes)) ?? [] : listed)
  }

  private func namesInHostsFile(of bytes: [UInt8]) -> [String] {
    let text: String = (try? TLSFiles.text(of: "/etc/hosts")) ?? ""
    return text.split(whereSeparator: \.isNewline).flatMap { line -> [String] in
      let words = line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).map(String.init)
      return words.first.flatMap(HostNames.address) == bytes ? Array(words.dropFirst()) : []
    }
  }

  /// The C library asks all of the machine's name services, but returns only one line of /etc/hosts or one PTR record.
  private func firstNames(of bytes: [UInt8]) -> [String] {
    let family = bytes.count == 4 ? AF_INET : AF_INET6
    #if canImport(Darwin)
    // The result is in thread-local storage.
    return gethostbyaddr(bytes, socklen_t(bytes.count), family).map { Self.names($0.pointee) } ?? []
    #else
    return withUnsafeTemporaryAllocation(of: CChar.self, capacity: Self.answerBytesMax) { buffer in
      var entry = hostent()
      var found: UnsafeMutablePointer<hostent>?
      var code: Int32 = 0
      let result = gethostbyaddr_r(
        bytes,
        socklen_t(bytes.count),
        family,
        &entry,
        buffer.baseAddress,
        buffer.count,
        &found,
        &code
      )
      // The result points into the buffer.
      return result == 0 && found != nil ? Self.names(entry) : []
    }
    #endif
  }

  private static func names(_ entry: hostent) -> [String] {
    var names = [String(cString: entry.h_name)]
    var alias = entry.h_aliases
    while let name = alias?.pointee {
      names.append(String(cString: name))
      alias = alias?.successor()
    }
    return names
  }

  package func addresses(of name: String) -> [[UInt8]] {
    // The C library would truncate the name at a zero byte.
    guard !name.utf8.contains(0) else { return [] }
    var hints = addrinfo()
    hints.ai_socktype = SocketKind.stream
    var list: UnsafeMutablePointer<addrinfo>?
    guard getaddrinfo(name, nil, &hints, &list) == 0 else { return [] }
    defer { freeaddrinfo(list) }
    var addresses: [[UInt8]] = []
    var next = list
    while let info = next?.pointee {
      next = info.ai_next
      guard let address = info.ai_addr else { continue }
      let bytes = UnsafeRawBufferPointer(start: address, count: Int(info.ai_addrlen))
      // Of a sockaddr_in the address is at 4, of a sockaddr_in6 at 8.
      switch info.ai_family {
      case AF_INET: addresses.append(Array(bytes[4..<8]))
      case AF_INET6: addresses.append(Array(bytes[8..<24]))
      default: break
      }
    }
    return addresses
  }
}
