"""Requests as bytes, for test_http_requests.py, and where Martlet answers them otherwise than etcd 3.5."""

RANGE = "/v3/kv/range"
FOO = '{"key":"Zm9v"}'
MARKED_FOO = "\ufeff" + FOO


def request(method, target, body=None, *fields, version="HTTP/1.1", host="Host: a"):
    """One request; a body gets its length."""
    lines = [f"{method} {target} {version}", host, *fields]
    data = b"" if body is None else body if isinstance(body, bytes) else body.encode()
    if body is not None:
        lines.append(f"Content-Length: {len(data)}")
    return "".join(f"{line}\r\n" for line in lines if line).encode() + b"\r\n" + data


def get(target, *fields, **options):
    return request("GET", target, None, *fields, **options)


def read(body=FOO, target=RANGE, *fields, **options):
    return request("POST", target, body, *fields, **options)


CHUNKED = request("POST", RANGE, None, "Transfer-Encoding: chunked")

# Lines, fields and connections.
HTTP = {
    "1.0 with lone LF": b"GET /version HTTP/1.0\n\n",
    "1.0": b"GET /version HTTP/1.0\r\n\r\n",
    "1.0 kept alive": b"GET /version HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
    "1.0 with a body": read(version="HTTP/1.0"),
    "1.1 with lone LF": b"GET /version HTTP/1.1\nHost: a\n\n",
    "1.1 without a host": b"GET /version HTTP/1.1\r\n\r\n",
    "1.1 with an empty host": get("/version", host="Host: "),
    "two hosts": get("/version", "Host: b"),
    "a host with a space": get("/version", host="Host: a b"),
    "a host with a slash": get("/version", host="Host: a/b"),
    "1.5": get("/version", version="HTTP/1.5"),
    "close": get("/version", "Connection: close"),
    "close among others": get("/version", "Connection: x, Close"),
    "keep alive": get("/version", "Connection: keep-alive"),
    "folded field": get("/version", "A: b", " c"),
    "space before a colon": get("/version", "A : b"),
    "field without a colon": get("/version", "nothing"),
    "control character in a name": get("/version", "A\x01: b"),
    "control character in a value": get("/version", "A: \x01b"),
    "17 KiB in a field": get("/version", "A: " + "x" * 17_000),
    "own method": request("FOO", "/version"),
    "HEAD of metrics": request("HEAD", "/nothing"),
    "OPTIONS": request("OPTIONS", "/version"),
    "OPTIONS of a route": request("OPTIONS", RANGE),
    "OPTIONS *": request("OPTIONS", "*"),
    "OPTIONS from a page": request("OPTIONS", RANGE, None, "Origin: http://b.example",
                                   "Access-Control-Request-Method: POST"),
    "CONNECT": request("CONNECT", "a:80"),
    "pipelined": get("/version") + read() + get("/nothing"),
    "garbage behind a request": get("/version") + b"garbage\r\n\r\n",
    "an empty line behind a request": get("/version") + b"\r\n" + get("/version"),
    "HTTP/2.0 behind a request": get("/version") + get("/version", version="HTTP/2.0"),
    "expecting to continue": read(FOO, RANGE, "Expect: 100-continue"),
    "expecting to continue without a body": get("/version", "Expect: 100-continue"),
    "expecting something else": read(FOO, RANGE, "Expect: more"),
    "chunks": CHUNKED + b"5\r\n{\"key\r\n9;x=y\r\n\":\"Zm9v\"}\r\n0\r\n\r\n",
    "chunks with trailers": CHUNKED + b"e\r\n" + FOO.encode() + b"\r\n0\r\nA: b\r\n\r\n",
    "chunks and a length": request("POST", RANGE, None, "Transfer-Encoding: chunked",
                                   "Content-Length: 4") + b"e\r\n" + FOO.encode() + b"\r\n0\r\n\r\n",
    "chunk size with a lone LF": CHUNKED + b"e\n" + FOO.encode() + b"\r\n0\r\n\r\n",
    "chunk size with junk": CHUNKED + b"e junk\r\n" + FOO.encode() + b"\r\n0\r\n\r\n",
    "chunk size that is none": CHUNKED + b"zz\r\n",
    "unknown transfer encoding": request("POST", RANGE, None, "Transfer-Encoding: gzip"),
    "the same length twice": request("POST", RANGE, None, "Content-Length: 14",
                                     "Content-Length: 14") + FOO.encode(),
    "two lengths": request("POST", RANGE, None, "Content-Length: 14",
                           "Content-Length: 15") + FOO.encode(),
    "negative length": request("POST", RANGE, None, "Content-Length: -1"),
    "length with a sign": request("POST", RANGE, None, "Content-Length: +14"),
}

# Targets.
PATHS = {
    **{f"GET {target}": get(target) for target in (
        "/", "/nothing", "/version?x=1", "/members", "/versio%6e", "//version",
        "/./version", "/a/../version", "//nothing//else/?q=1&r=<", "http://b.example/version",
        "http://b.example", "version", "?x", "*", "/version%", "/version%zz", "/version#there",
        "/v3/nothing", RANGE, "/v3/watch", "/debug/pprof/", "/livez/nothing", "/health/nothing")},
    **{f"POST {target}": read(FOO, target) for target in (
        "/v3/kv/rang%65", "/v3/kv%2Frange", "/v3beta/kv/range", "/v3bet%61/kv/range",
        "/v3alpha/kv/range", "/v3/kv/range/", "/v3//kv/range", "/v3/./kv/range", "/v3", "/v3/",
        "/v3beta", "/v3beta/", "/v3/kv/range?x=1", "/v3/kv/range:x", "/v3/kv/range;a=b", "/v3/KV/range",
        "http://b.example/v3/kv/range", "/v3beta/auth/status",
        "/v3beta/lease/leases", "/v3/kv/lease/leases", "/version", "/health")},
    **{f"{method} of a route": request(method, RANGE) for method in ("PUT", "DELETE", "PATCH", "post")},
}

# Bodies of a range.
BODIES = {f"body {body!r}": read(body) for body in (
    "", "  ", "{}", "null", "nulls", "nul", "[]", "5", '"a"', "true", FOO + " more", FOO + "{}",
    '{"key":"Zm9v","key":"Zm9v"}', '{"key":"Zm9v","limit":" 1"}', '{"key":"_+8="}', MARKED_FOO,
    FOO[:-1], '{"key":"Zm9v",}', '{"key":"Zm9v" "a":1}', "{key:1}", '{"key":"Zm\x019v"}',
    '{"KEY":"Zm9v"}', '{"key":"Zm9v","x":{"y":[1,null]}}', '{\n "limit": 1.5}',
    *(f'{{"key":"Zm9v","limit":{value}}}' for value in (
        "1", '"1"', "1.0", "1e0", '"1.0"', '"1e0"', "10e-1", "0.1E+1", "1.5", '"1.5"', '"1 "', '"+1"', '""',
        "null", "-0", "true", "{}", "[]", "9223372036854775807", "9223372036854775808",
        "9.223372036854775807e18", "1e400", "0e999999999999", "01", "1.", ".5", "+1", "-", "NaN")),
    *(f'{{"key":"Zm9v","sort_order":{value}}}' for value in (
        '"ASCEND"', "1", "1.0", '"1"', '"ascend"', '"FOO"', "null", "true", "99999999999")),
    *(f'{{"key":"Zm9v","keys_only":{value}}}' for value in ("true", '"true"', "1", "null")),
    *(f'{{"key":{value}}}' for value in (
        '"Zm9"', '"Zm9v="', '"_-8="', '"-_8"', '"+/8"', '"!!"', "5", '["a"]', '"Zm\\n9v"', '"Zm 9v"')),
)}

# Other routes. What changes something changes it alike on both.
CALLS = {f"{path} {body}": read(body, path) for path, body in (
    ("/v3/kv/txn", '{"compare":{"key":""}}'), ("/v3/kv/txn", '{"compare":[null]}'),
    ("/v3/kv/txn", '{"compare":[1]}'), ("/v3/kv/txn", "{}"), ("/v3/cluster/member/list", "null"),
    ("/v3/kv/range", '{"key":"Zm9v","revision":1000}'), ("/v3/lease/revoke", '{"ID":9}'),
    ("/v3/auth/authenticate", '{"name":"a","password":"b"}'), ("/v3/auth/user/delete", '{"name":"a"}'),
    ("/v3/auth/enable", "{}"), ("/v3/lease/timetolive", '{"ID":"9"}'),
    ("/v3/lease/keepalive", '{"ID":1}{"ID":2}'), ("/v3/lease/keepalive", '{"ID":1}{"ID":x'),
    ("/v3/maintenance/snapshot", "{x"), ("/v3/maintenance/alarm", '{"action":"GET"}'),
    ("/v3/maintenance/downgrade", '{"action":"VALIDATE","version":"1"}'),
)}

# Every route but /v3/watch, where etcd answers a wrong body with silence. Nothing is done by them.
ROUTES = {f"{prefix}/{route}": read("{x", f"/{prefix}/{route}") for prefix in ("v3", "v3beta") for route in """
auth/authenticate auth/disable auth/enable auth/status
auth/role/add auth/role/delete auth/role/get auth/role/grant auth/role/list auth/role/revoke
auth/user/add auth/user/changepw auth/user/delete auth/user/get auth/user/grant auth/user/list auth/user/revoke
cluster/member/add cluster/member/list cluster/member/promote cluster/member/remove cluster/member/update
election/campaign election/leader election/observe election/proclaim election/resign
kv/compaction kv/deleterange kv/lease/leases kv/lease/revoke kv/lease/timetolive kv/put kv/range kv/txn
lease/grant lease/keepalive lease/leases lease/revoke lease/timetolive lock/lock lock/unlock
maintenance/alarm maintenance/defragment maintenance/downgrade maintenance/hash maintenance/hashkv
maintenance/snapshot maintenance/status maintenance/transfer-leadership
""".split()}

CALLS["a long token"] = read(FOO, RANGE, "Grpc-Metadata-X: " + "x" * 17_000)

TABLE = {**HTTP, **PATHS, **BODIES, **CALLS, **ROUTES}

# Why Martlet's answer differs, and is to. A row that does not differ any more fails.
DIFFERENCES = {
    **dict.fromkeys(["own method", "POST /version", "POST /health"],
                    "HEAD is answered too, for the probes of load balancers"),
    **dict.fromkeys(["v3/lease/keepalive", "v3beta/lease/keepalive"],
                    "etcd says nothing of a body that is wrong"),
    "OPTIONS *": "the headers for browsers come with every answer",
    "GET *": "says what is wrong, as for any other request that is none",
    **dict.fromkeys(["chunk size that is none", "chunk size with a lone LF", "chunk size with junk"],
                    "no handler sees a request that is none"),
    "chunks and a length": "the connection is closed afterwards, as RFC 9112 requires",
    "unknown transfer encoding": "the status is named, as for any other request that is none",
    """body '{"key":"Zm9v","key":"Zm9v"}'""": "taken by 3.4: the last counts",
    """body '{"key":"Zm9v","limit":" 1"}'""": "taken by 3.4",
    **{f"""body '{{"key":"Zm9v","sort_order":"{name}"}}'""": "an error, as in 3.4: the default would mean something else"
       for name in ("1", "ascend", "FOO")},
    """body '{"key":"_+8="}'""": "either alphabet of base64 is read, whatever stands beside it",
    f"body {MARKED_FOO!r}": "a byte order mark is passed over, as RFC 8259 allows",
}
