"""The reasons why a case has no figures."""


class Unsupported(Exception):
    """This machine cannot create the conditions of a case."""


class Failure(Exception):
    """A server returned an error or a wrong result, or exited."""


class Unavailable(Failure):
    """An error that an election or a stalled machine can cause."""
