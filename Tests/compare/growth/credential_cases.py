"""The certificates and join tokens of a managed cluster."""

from certificates import openssl

from growth import console_cases
from growth.case import Case, Data, never
from growth.commands import command, prints
from growth.shapes import USER
from growth.trial import Trial


def public_key(trial: Trial) -> str:
    openssl("ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", "user.key", cwd=trial.folder)
    return openssl("pkey", "-in", "user.key", "-pubout", cwd=trial.folder)


def issue(trial: Trial, key: str) -> None:
    trial.rpc.call("Auth/UserAdd", name=USER, options={"no_password": True})
    trial.rpc.many("Enrollment/IssueCertificate", [{"user": USER, "public_key": key, "TTL": 36_000}] * trial.size, in_flight=8)


def invite(trial: Trial) -> None:
    trial.rpc.many("Enrollment/Invite", [{"TTL": 36_000}] * trial.size, in_flight=8)


def measure_issues(trial: Trial) -> None:
    key = public_key(trial)
    with trial.measured():
        issue(trial, key)
    assert sum(record.user == USER for record in trial.rpc.call("Credentials/ListCertificates").certificates) == trial.size


def measure_invitations(trial: Trial) -> None:
    with trial.measured():
        invite(trial)
    assert len(trial.rpc.call("Credentials/ListTokens").tokens) == trial.size


def has_line_for_each(trial: Trial, output: bytes) -> bool:
    return len(output.splitlines()) >= trial.size


CERTIFICATES = Data("certificates", 100, lambda trial: issue(trial, public_key(trial)), is_managed=True)
TOKENS = Data("join tokens", 50, invite, is_managed=True)
CASES = [Case(name, data, step, never) for name, data, step in [
    ("certificates-issue", Data("certificates", 100, lambda _: None, is_managed=True), measure_issues),
    ("certificates-list", CERTIFICATES, command("martletctl certificate list", has_line_for_each)),
    ("certificates-revoke", CERTIFICATES, command(f"martletctl certificate revoke --for-user={USER} --yes", has_line_for_each)),
    ("certificates-rotate", CERTIFICATES, command("martletctl authority status", prints("eneration"),
                                                  "martletctl authority rotate --yes")),
    ("console-credentials", CERTIFICATES, console_cases.call("credentials", lambda response, size: len(
        response["certificates"]) >= size)),
    ("tokens-invite", Data("join tokens", 50, lambda _: None, is_managed=True), measure_invitations),
    ("tokens-list", TOKENS, command("martletctl token list", has_line_for_each)),
    ("tokens-revoke", TOKENS, command("martletctl token revoke --all --yes", has_line_for_each)),
]]
