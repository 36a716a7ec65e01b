# The documentation site. `make docs` builds it in build/manual. Every page in docs/ needs an entry in `nav`.
site_name: Watchword
site_dir: build/manual
strict: true
hooks: [packaging/manual/hooks.py]
plugins: [search, offline]
markdown_extensions: [tables, toc, pymdownx.highlight, pymdownx.superfences]
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  favicon: favicon.svg
  logo: favicon.svg
  features: [content.code.copy, navigation.prune, navigation.tabs, navigation.sections, navigation.top]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: custom, accent: custom}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: custom, accent: custom}
extra_css: [colors.css]

extra:
  generator: false
  polyfills: [assets/iframe-worker.js]
  # Files outside docs/ that are in the navigation.
  project_pages: [CHANGELOG.md, SECURITY.md]
  # Pages without sidebars, so that their long lines of code fit.
  wide_pages: [program-examples.md]
  # The weight in search results of the pages whose path begins like this. The first match counts; 0 hides a page.
  search_weights:
    project/SECURITY.md: 1
    security-reference.md: 0.3
    project/CHANGELOG.md: 0.2
    project/: 0
    saml.md: 2
    backups.md: 2
    by-hand.md: 0.3
    program-examples.md: 0.5
    log-events.md: 0.3
    command-line.md: 0.3
    errors.md: 0.3

nav:
  - Start:
      - Overview: index.md
      - demo.md
      - install.md
      - setup.md
      - roll-out.md
      - limits.md
  - Protect an application:
      - Your own program:
          - program.md
          - program-site-users.md
          - load-balancer.md
          - client.md
          - program-examples.md
          - program-reference.md
          - api.md
      - Protocols:
          - radius.md
          - saml.md
          - oidc.md
          - entra.md
          - ldap.md
      - Sign-ins and sessions:
          - first-factor.md
          - single-sign-on.md
          - Disconnect users: disconnects.md
          - Expired passwords: expired-passwords.md
      - VPNs and gateways:
          - gateways/cisco.md
          - gateways/cisco-saml.md
          - gateways/citrix.md
          - gateways/fortigate.md
          - gateways/fortigate-saml.md
          - gateways/globalprotect.md
          - gateways/nps-rd-gateway.md
          - gateways/openvpn.md
          - gateways/opnsense-pfsense.md
          - gateways/proxies.md
          - gateways/ssh-sudo.md
          - gateways/strongswan.md
          - gateways/windows-vpn.md
      - Plug-ins:
          - plugins/README.md
          - plugins/adfs.md
          - plugins/windows.md
  - Users and rules:
      - Helpdesk:
          - everyday.md
          - lockouts.md
          - console.md
      - Users:
          - directory.md
          - groups.md
          - import.md
          - mail.md
      - Methods:
          - portal.md
          - app.md
          - phones.md
          - tokens.md
          - pins.md
          - recovery-codes.md
      - Rules:
          - rules.md
          - exemptions.md
  - For employees: employees.md
  - Operate:
      - Back up and recover:
          - backups.md
          - rehearsal.md
          - undo.md
          - restore.md
          - offsite.md
          - failures.md
          - disaster-recovery.md
          - emergency-access.md
          - ransomware.md
          - stolen-disk.md
      - Run the cluster:
          - monitoring.md
          - troubleshooting.md
          - overload.md
          - site.md
          - machines.md
          - upgrade.md
          - web.md
          - keys-and-certificates.md
          - locations.md
          - containers.md
          - kubernetes.md
          - by-hand.md
      - Migrate:
          - moving/azure-mfa-server.md
          - moving/nps-extension.md
          - moving/privacyidea.md
          - moving/radius.md
  - Security and design:
      - Security: project/SECURITY.md
      - standards.md
      - personal-data.md
      - architecture.md
      - performance.md
      - security-reference.md
  - Reference:
      - command-line.md
      - site-reference.md
      - backup-reference.md
      - settings.md
      - configuration.md
      - errors.md
      - events.md
      - log-events.md
      - metrics.md
      - support.md
      - Release notes: project/CHANGELOG.md
