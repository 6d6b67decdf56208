// Second names for the types whose names are also in Foundation, SwiftUI or common server packages.

/// ``Client``, which is also a name in Vapor and in generated OpenAPI clients.
public typealias KeyValueClient = Client
/// ``ClientError``, which is also a name in Swift OpenAPI Runtime.
public typealias KeyValueClientError = ClientError
/// ``Namespace``, which is also a name in SwiftUI.
public typealias KeyNamespace = Namespace
/// ``Transaction``, which is also a name in SwiftUI and StoreKit.
public typealias KeyValueTransaction = Transaction
/// ``Operation``, which is also a name in Foundation.
public typealias TransactionOperation = Operation
/// ``Condition``, to match ``TransactionOperation``.
public typealias TransactionCondition = Condition
