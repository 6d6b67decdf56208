#!/bin/sh
# Checks the member at its first advertised URL, with the credentials in the server's variables.
# ETCDCTL_* variables take precedence.

# Prints a variable, or the line in the file that its _FILE variable names, without the marks of a Windows editor.
setting() {
  eval "value=\${$1:-} file=\${$1_FILE:-}"
  if [ -n "$file" ]; then IFS= read -r value <"$file"; fi
  value=${value#"$(printf '\357\273\277')"}
  printf %s "${value%"$(printf '\r')"}"
}

set -a
urls=$(setting ETCD_ADVERTISE_CLIENT_URLS)
: "${ETCDCTL_ENDPOINTS:=${urls%%,*}}"
if [ -z "$ETCDCTL_USER" ]; then
  ETCDCTL_PASSWORD=$(setting ETCD_ROOT_PASSWORD)
  ETCDCTL_USER=${ETCDCTL_PASSWORD:+root}
fi
case $ETCDCTL_ENDPOINTS in https://*)
  : "${ETCDCTL_CERT:=$(setting ETCD_CERT_FILE)}" "${ETCDCTL_KEY:=$(setting ETCD_KEY_FILE)}"
  : "${ETCDCTL_CACERT:=$(setting ETCD_TRUSTED_CA_FILE)}"
  if [ -z "$ETCDCTL_CACERT" ]; then : "${ETCDCTL_INSECURE_SKIP_TLS_VERIFY:=true}"; fi
esac
exec etcdctl endpoint health
