import MartletClient
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's calls about the sources of load and slow requests.
enum LoadMethods {
  private struct TopRequest: Decodable {
    var by: TopReport.Dimension
    var sort: TopReport.Order
    var depth: Int64
  }

  private static let rowsMax: Int64 = 20

  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    [
      "top": .call { (request: TopRequest) in
        guard TopReport.prefixDepths.contains(request.depth) else {
          throw ConsoleFailure(400, "invalid request", detail: "the depth is out of range")
        }
        return try await explained {
          try await TopReport(
            by: request.by,
            order: request.sort,
            limit: rowsMax,
            depth: request.depth,
            store.connection
          ).json
        }
      },
      "slow": .call { (_: NoFields) in
        try await explained {
          let request = Martletpb.SlowRequest(limit: rowsMax)
          let response: Martletpb.SlowResponse =
            try await store.connection.call("Load/Slow", request, isRead: true)
          return response.json
        }
      },
    ]
  }

  private static func explained(_ work: () async throws -> JSONValue) async throws -> JSONValue {
    do {
      return try await work()
    } catch let error as ClientError {
      var failure = ConsoleFailure(any: error)
      if let advice = error.loadReportAdvice { failure.message = "Not available: \(advice)." }
      throw failure
    }
  }
}
