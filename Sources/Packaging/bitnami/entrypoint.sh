#!/bin/sh
# Deployments name this path, because the entry point of Bitnami's image has it.
exec "$@"
