"""Three SAML service providers from Debian. Each is registered with the metadata that it generates itself.

Each function yields the URL of a protected page that shows `NameID|name|email|groups`.
"""

import subprocess
from contextlib import closing, contextmanager

import httpx
import psutil

from tests.sso.apache import apache
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import WAIT_S, Process, free_ports, wait_for
from tests.support.sso.organization import LISTED_GROUPS

MELLON = """
LoadModule auth_mellon_module /usr/lib/apache2/modules/mod_auth_mellon.so
MellonLockFile {directory}/mellon.lock
<Location />
MellonEnable auth
AuthType Mellon
Require valid-user
MellonSPMetadataFile {directory}/sp.xml
MellonSPPrivateKeyFile {directory}/sp.key
MellonSPCertFile {directory}/sp.cert
MellonIdPMetadataFile {directory}/idp.xml
MellonMergeEnvVars On
MellonDefaultLoginPath /private/page.html
MellonSecureCookie On
MellonCookieSameSite None
</Location>
"""
SHIBBOLETH = """
LoadModule mod_shib /usr/lib/apache2/modules/mod_shib.so
ShibConfig {directory}/shibboleth2.xml
<Location /private>
AuthType shibboleth
ShibRequestSetting requireSession 1
</Location>
"""
SHIBBOLETH_XML = """<SPConfig xmlns="urn:mace:shibboleth:3.0:native:sp:config">
<OutOfProcess logger="console.logger"/><InProcess logger="console.logger"/>
<TCPListener address="127.0.0.1" port="{port}"/>
<ApplicationDefaults entityID="urn:example:shibboleth" REMOTE_USER="id">
<Sessions cookieProps="https" redirectLimit="exact">
<SSO entityID="{provider}" outgoingBindings="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST">SAML2</SSO>
<Handler type="MetadataGenerator" Location="/Metadata"/>
</Sessions>
{metadata}
<AttributeExtractor type="XML"><Attributes xmlns="urn:mace:shibboleth:2.0:attribute-map">
<Attribute name="urn:oasis:names:tc:SAML:1.1:nameid-format:unspecified" id="id"/>
<Attribute name="name" id="name" nameFormat="urn:oasis:names:tc:SAML:2.0:attrname-format:basic"/>
<Attribute name="email" id="email" nameFormat="urn:oasis:names:tc:SAML:2.0:attrname-format:basic"/>
<Attribute name="groups" id="groups" nameFormat="urn:oasis:names:tc:SAML:2.0:attrname-format:basic"/>
</Attributes></AttributeExtractor>
</ApplicationDefaults>
<SecurityPolicyProvider type="XML" path="security-policy.xml"/>
<ProtocolProvider type="XML" path="protocols.xml"/>
</SPConfig>"""
SIMPLE_CONFIGURATION = """<?php $config = [
'baseurlpath' => '{base}/', 'secretsalt' => 'of this test', 'tempdir' => __DIR__, 'logging.handler' => 'errorlog',
'session.phpsession.savepath' => __DIR__, 'metadata.sources' => [['type' => 'xml', 'file' => __DIR__ . '/idp.xml']],
];"""
SIMPLE_SOURCES = "<?php $config = ['sp' => ['saml:SP', 'idp' => '{provider}']];"
SIMPLE_PAGE = """<?php
if ($_SERVER['REQUEST_URI'] != '/private') return false;
require '/usr/share/simplesamlphp/lib/_autoload.php';
$session = new SimpleSAML\\Auth\\Simple('sp');
$session->requireAuth(['ReturnTo' => 'http://' . $_SERVER['HTTP_HOST'] . '/private']);
header('Content-Type: text/plain');
echo $session->getAuthData('saml:sp:NameID')->getValue();
foreach (['name', 'email', 'groups'] as $each) echo '|', implode(';', $session->getAttributes()[$each]);
"""


def register(organization, name, directory):
    """Add the application from sp.xml, and write idp.xml."""
    groups = [word for each in LISTED_GROUPS for word in ("--group", each)]
    added = organization.site.run("application", "add", name, "--saml", directory / "sp.xml", *groups)
    (directory / "idp.xml").write_bytes(organization.get(added["entity_id"]).content)
    organization.until_groups_are_read()


def _save_metadata(url, directory):
    found = httpx.get(url, verify=False, trust_env=False, timeout=WAIT_S)
    (directory / "sp.xml").write_bytes(found.raise_for_status().content)


def mellon(organization, directory):
    """It sends signed requests with the Redirect binding."""
    port = free_ports()
    command = [program("mellon_create_metadata", "libapache2-mod-auth-mellon"), "sp"]
    subprocess.run([*command, f"https://127.0.0.1:{port}/mellon"], cwd=directory, check=True, capture_output=True)
    register(organization, "mellon", directory)
    return mellon_at(organization, directory, port)


def mellon_at(organization, directory, port):
    """It passes attribute values on as XML, so the page decodes them."""
    shown = [f"MELLON_{each}" for each in ("NAME_ID", "name", "email", "groups")]
    return apache(directory, port, organization.tls, MELLON.format(directory=directory), shown, "entity")


@contextmanager
def shibboleth(organization, directory):
    """It sends requests with the POST binding, and validates our metadata against the schema."""
    packages("libapache2-mod-shib", "shibboleth-sp-utils")
    port, file = free_ports(), directory / "shibboleth2.xml"

    @contextmanager
    def started(metadata):
        provider = f"{organization.base}/saml/shibboleth/metadata"
        file.write_text(SHIBBOLETH_XML.format(port=port + 1, provider=provider, metadata=metadata))
        options = ("-F", "-f", "-c", str(file), "-p", str(directory / "shibd.pid"))
        with closing(Process(*options, program=(program("shibd", "shibboleth-sp-utils"),))) as daemon:
            wait_for(lambda: _listens(daemon), "shibd")
            shown = ("id", "name", "email", "groups")
            with apache(directory, port, organization.tls, SHIBBOLETH.format(directory=directory), shown) as url:
                yield url

    with started(""):
        _save_metadata(f"https://127.0.0.1:{port}/Shibboleth.sso/Metadata", directory)
    register(organization, "shibboleth", directory)
    with started(f'<MetadataProvider type="XML" validate="true" path="{directory}/idp.xml"/>') as url:
        yield url


def _listens(process):
    assert process.process.poll() is None, process.output
    return any(each.status == psutil.CONN_LISTEN for each in psutil.Process(process.process.pid).net_connections())


@contextmanager
def simplesamlphp(organization, directory):
    packages("simplesamlphp", "php-cli", "php-xml", "php-mbstring")
    address, provider = f"127.0.0.1:{free_ports()}", f"{organization.base}/saml/simplesamlphp/metadata"
    (directory / "config.php").write_text(SIMPLE_CONFIGURATION.format(base=f"http://{address}"))
    (directory / "authsources.php").write_text(SIMPLE_SOURCES.format(provider=provider))
    (directory / "page.php").write_text(SIMPLE_PAGE)
    options = ("-S", address, "-t", "/usr/share/simplesamlphp/www", str(directory / "page.php"))
    environment = {"SIMPLESAMLPHP_CONFIG_DIR": str(directory)}
    with closing(Process(*options, environment=environment, program=(program("php", "php-cli"),))) as server:
        wait_for(lambda: _listens(server), "PHP")
        _save_metadata(f"http://{address}/module.php/saml/sp/metadata.php/sp", directory)
        register(organization, "simplesamlphp", directory)
        yield f"http://{address}/private"
