"""Directory entries with groups."""

from tests.support.directory import openldap
from tests.support.directory.servers import ldif

BASE = openldap.BASE
ENTRIES = [
    *(ldif(f"uid={name},{BASE}", "inetOrgPerson", uid=name, cn=name, sn=name) for name in ("Anna", "ben", "carl")),
    ldif(f"cn=VPN,{BASE}", "groupOfNames", member=[f"uid=anna,{BASE}", f"cn=inner,{BASE}"]),
    ldif(f"cn=inner,{BASE}", "groupOfNames", member=[f"uid=ben,{BASE}", f"cn=VPN,{BASE}"]),
    ldif(f"cn=wiki,{BASE}", "groupOfNames", member=f"uid=carl,{BASE}"),
]
