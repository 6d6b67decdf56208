#!/bin/sh
# Starts the member, which then requires a root password or the explicit permission to run without one.
export ALLOW_NONE_AUTHENTICATION="${ALLOW_NONE_AUTHENTICATION:-no}"
exec etcd "$@"
