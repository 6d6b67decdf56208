"""Loaded by schemathesis. Its own check of responses reads no streams, and accepts fields that the schema lacks."""

import json
import os
import pathlib

import jsonschema
import schemathesis

DOCUMENT = json.loads((pathlib.Path(__file__).parents[3] / "proto/openapi.json").read_text())
for each in DOCUMENT["components"]["schemas"].values():
    each["additionalProperties"] = False


@schemathesis.check
def every_line_conforms(context, response, case):
    responses = DOCUMENT["paths"][case.path]["post"]["responses"]
    schema = responses.get(str(response.status_code), responses["default"])["content"]["application/json"]["schema"]
    validator = jsonschema.Draft4Validator({**schema, "components": DOCUMENT["components"]})
    for line in filter(None, response.content.split(b"\n")):
        errors = [error.message for error in validator.iter_errors(json.loads(line))]
        assert not errors, errors
    with open(os.environ["CHECKED_RESPONSES"], "a") as log:
        print(case.path, response.status_code, file=log)
