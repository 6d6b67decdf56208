"""The part of the proto files that clients use, for the OpenAPI document and the reference page."""

from collections.abc import Iterable

from model import Enum, Message, Method, Model, Service


def services(model: Model) -> list[Service]:
    """Those with JSON routes; etcd's first."""
    found = [service for service in model.services if any(method.routes for method in service.methods)]
    return sorted(found, key=lambda service: service.full_name.startswith("martletpb."))


def types(methods: Iterable[Method]) -> list[Message | Enum]:
    """The requests and responses, and all types that their fields reach, by name."""
    found: dict[str, Message | Enum] = {}
    pending: list[Message | Enum] = [each for method in methods for each in (method.request, method.response) if each]
    while pending:
        each = pending.pop()
        if each.full_name not in found and isinstance(each, Message):
            pending += [field.type for field in each.fields if field.type]
        found[each.full_name] = each
    return [found[name] for name in sorted(found)]


def text(comment: list[str]) -> str:
    return " ".join(comment)
