"""Importing this package registers all operations."""

from lifecycle.model import OPERATIONS
from lifecycle.operations import (
    backups,
    conversions,
    copies,
    credentials,
    disasters,
    maintenance,
    members,
    pods,
    settings,
)

__all__ = ["OPERATIONS", "backups", "conversions", "copies", "credentials", "disasters",
           "maintenance", "members", "pods", "settings"]
