#!/usr/bin/env bash
# Runs a command beside a Samba domain controller for example.test, whose NetBIOS name is CORP. It needs root. Both run
# in namespaces without a route out, which end with the command. ONCEMQ_SAMBA names the controller's certificate.
#
#   test/operations/logins/samba.sh COMMAND [ARGUMENT...]
set -euo pipefail

if [ $$ != 1 ]; then
  exec unshare --net --mount --uts --pid --fork --kill-child --mount-proc "$0" "$@"
fi
ip link set lo up
hostname dc1
for private in /run /var/{lib,log,cache}/samba /etc/samba; do
  mount -t tmpfs none "$private"
done
home=/run/samba/dc
mkdir -p "$home"
touch /etc/samba/smb.conf
export ONCEMQ_SAMBA=$home/tls.crt

quietly() { "$@" >"$home/step.log" 2>&1 || { cat "$home/step.log" >&2; return 1; }; }
quietly openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=dc1 -addext subjectAltName=IP:127.0.0.1 \
  -keyout "$home/tls.key" -out "$ONCEMQ_SAMBA"
options=(
  'interfaces=lo' 'bind interfaces only=yes' 'dns forwarder=127.0.0.1' 'vfs objects=dfs_samba4 acl_xattr xattr_tdb'
  "tls keyfile=$home/tls.key" "tls certfile=$ONCEMQ_SAMBA" "tls cafile=$ONCEMQ_SAMBA"
)
quietly samba-tool domain provision --targetdir "$home" --realm EXAMPLE.TEST --domain CORP --server-role dc \
  --host-ip 127.0.0.1 --adminpass 'First pass word 1' "${options[@]/#/--option=}"
samba --foreground --model single --configfile "$home/etc/smb.conf" --option 'server services=ldap' &
"$@"
