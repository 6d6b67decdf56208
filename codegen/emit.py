"""Writes every generated file that protoc-c does not.

usage: emit.py <FileDescriptorSet with source info> <routes.tsv> <output root> <internal file>...
"""

import pathlib
import sys

from google.protobuf import descriptor_pb2

import emit_c
import emit_messages
import emit_openapi
import emit_reference
import emit_services
from model import Model, read_routes
from parts import API, INTERNAL


def main():
    source, routes, top, *internal_files = sys.argv[1:]
    descriptors = descriptor_pb2.FileDescriptorSet()
    descriptors.ParseFromString(pathlib.Path(source).read_bytes())
    model = Model(descriptors, read_routes(routes), internal_files)

    files = {
        'Sources/Support/C/CInternalProto/Generated/reflection.c': emit_c.reflection(model),
        'Sources/Network/Proto/Generated/Namespaces.swift': emit_messages.namespaces(model),
        'Tests/Network/ProtoTests/Generated/MessageTypes.swift': emit_messages.value_types(model),
        'Sources/Network/InternalProto/Generated/ServiceTables.swift': emit_services.tables(model),
        'Sources/Network/RPCServer/Generated/Services.swift': emit_services.services(model),
        'Sources/Guides/api-reference.md': emit_reference.page(model),
        'proto/openapi.json': emit_openapi.document(model),
    }
    for part in (API, INTERNAL):
        c = f'Sources/Support/C/C{part.folder}'
        files[f'{c}/include/C{part.folder}.h'] = emit_c.umbrella(model, part)
        files[f'{c}/include/module.modulemap'] = emit_c.module_map(part)
        files[f'{c}/Generated/tables.c'] = emit_c.tables(model, part)
        files[f'Sources/Network/{part.client_folder}/Generated/Clients.swift'] = emit_services.clients(model, part)
    for file in model.files:
        path = f'Sources/Network/{file.part.folder}/Generated/{file.swift_file}'
        assert path not in files
        files[path] = emit_messages.file(file)
    for path, text in files.items():
        target = pathlib.Path(top, path)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text, encoding='utf-8')


main()
