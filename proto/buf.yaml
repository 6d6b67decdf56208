version: v2
modules:
  # The public files.
  - path: .
    includes: [martlet/api, martlet/etcd]
  - path: .
    includes: [grpc, martlet/internal]
    lint:
      ignore: [.]
lint:
  use: [STANDARD, COMMENTS]
  # These would rename packages and services, which are part of each call's path.
  except: [PACKAGE_DIRECTORY_MATCH, PACKAGE_VERSION_SUFFIX, SERVICE_SUFFIX]
  # etcd's names, and released names that are part of the JSON API or of users' stubs.
  ignore_only:
    DIRECTORY_SAME_PACKAGE: [martlet/etcd]
    ENUM_VALUE_PREFIX: &enums
      - martlet/etcd
      - martlet/api/limits.proto
      - martlet/api/load.proto
      - martlet/api/settings.proto
    ENUM_ZERO_VALUE_SUFFIX: *enums
    # Acronyms are in capitals, as in etcd: `member_ID`.
    FIELD_LOWER_SNAKE_CASE: [martlet/etcd, martlet/api]
    RPC_REQUEST_RESPONSE_UNIQUE: &calls
      - martlet/etcd
      - martlet/api/integrity.proto
      - martlet/api/members.proto
      - martlet/api/permissions.proto
    RPC_REQUEST_STANDARD_NAME: *calls
    RPC_RESPONSE_STANDARD_NAME: *calls
breaking:
  use: [WIRE_JSON, PACKAGE_MESSAGE_NO_DELETE, PACKAGE_SERVICE_NO_DELETE, RPC_NO_DELETE]
