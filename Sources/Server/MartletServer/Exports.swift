// `import MartletServer` gives a program the public types of all server modules, such as `ServerConfiguration`,
// `MetricsBackend`, `StartError` and `SignedTokens`.
@_exported public import MartletConfiguration
@_exported public import MartletMember
@_exported public import MartletServices
@_exported public import MartletTelemetry
