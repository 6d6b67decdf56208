/// Passes on the plain HTTP requests that a `BrowserPolicy` allows, and tells browsers which page may read the
/// response (CORS).
struct BrowserFilter: HTTPHandler {
  let inner: any HTTPHandler
  let policy: BrowserPolicy

  func respond(to request: HTTPRequest) async -> HTTPResponse {
    switch policy.verdict(method: request.method, header: request.header) {
    case .refuse: HTTPResponse(status: 403, text: "\(BrowserPolicy.refusal)\n")
    case .serve(let reader): Self.sharing(await inner.respond(to: request), with: reader)
    }
  }

  func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void) {
    switch policy.verdict(method: request.method, header: request.header) {
    case .refuse: send(nil)
    case .serve(nil): inner.respondAtOnce(to: request, send)
    case .serve(let reader):
      inner.respondAtOnce(to: request) { send($0.map { Self.sharing($0, with: reader) }) }
    }
  }

  func answersWhileReading(method: String, path: String) -> Bool {
    inner.answersWhileReading(method: method, path: path)
  }

  func waitsForEvent(_ request: HTTPRequest) -> Bool { inner.waitsForEvent(request) }

  func canRunInline(_ request: HTTPRequest) -> Bool { inner.canRunInline(request) }

  private static func sharing(_ response: HTTPResponse, with reader: String?) -> HTTPResponse {
    guard let reader else { return response }
    var response = response
    response.headers += [
      ("access-control-allow-headers", "accept, content-type, authorization"),
      ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
      ("access-control-allow-origin", reader),
    ]
    return response
  }
}
