# TLS and logins for `crm web`, in the format of Prometheus' exporters (--web.config.file).
# Copy it to /etc/crm/web.yml, and write CRM_WEB_CONFIG_FILE=/etc/crm/web.yml into /etc/default/crm-web.
#
# crm-web.service does not run as root. This file and the key must be readable for the group crm.
# To keep the key from that group's members, give it another group, and add that one with `systemctl edit crm-web`:
#   [Service]
#   SupplementaryGroups=ssl-cert
#
# A change of this file, or of one that it names, takes effect within two seconds. If any part is faulty, the previous
# settings stay in force, and the journal says why. Only a restart removes TLS, the last user or required client certificates.
#
# `rate_limit` and `client_allowed_sans` are not supported, and are refused.

tls_server_config:
  # In PEM format. A relative path begins at this file's directory. `cert`, `key` and `client_ca` take the text itself.
  cert_file: web.crt
  key_file: web.key

  # With this, even /health needs a client certificate. The other types are NoClientCert and VerifyClientCertIfGiven.
  # client_auth_type: RequireAndVerifyClientCert
  # client_ca_file: clients.crt

  # Older versions are never offered.
  # min_version: TLS12
  # max_version: TLS13

  # Of these lists, crm offers what it supports: ECDHE with AES-GCM or ChaCha20, and the three curves below.
  # cipher_suites: [TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]
  # prefer_server_cipher_suites: true
  # curve_preferences: [X25519, CurveP256, CurveP384]

# `htpasswd -nBC 10 prometheus` prints the hash after a colon. Without a login, /health gives only its status code.
basic_auth_users:
  prometheus: HASH

# `http2` is accepted here, but crm always speaks HTTP/1.1.
# http_server_config:
#   # Also Content-Security-Policy, X-Content-Type-Options, X-Frame-Options and X-XSS-Protection. Each replaces crm's own.
#   headers:
#     Strict-Transport-Security: max-age=31536000
