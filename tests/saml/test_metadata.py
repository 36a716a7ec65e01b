"""The command and the console follow what metadata states, or say that they can't."""

import pytest

from cluster.state.site.commands import ATTRIBUTES, SamlChoices
from frontends.saml import importing
from frontends.saml.names import METADATA, NAME_ID_FORMATS, POST, REDIRECT
from frontends.saml.options import AttributeNames
from frontends.saml.reading import ServiceProvider, provider_in
from frontends.site import editable, services
from tests.support.console.desk import desk, text_of
from tests.support.saml.documents import ACS, ENTITY, GATEWAY, OTHER_ACS
from tools.site.saml_metadata import saml_options
from watchword.errors import InvalidArgument, WatchwordError
from watchword.v1.site_pb2 import EditableApplication

__all__ = ["desk"]
EDIT, ROLE, PLAIN = "/application/edit", "https://aws.amazon.com/SAML/Attributes/Role", "http://vpn.example.org/acs"
NAME, EMAIL, PERSISTENT = NAME_ID_FORMATS.values()
SLO = "https://vpn.example.org/slo"
DEMANDING = f"""<EntityDescriptor xmlns="{METADATA}" entityID="{ENTITY}"><SPSSODescriptor>
<SingleLogoutService Binding="{POST}" Location="{SLO}/posted"/>
<SingleLogoutService Binding="{REDIRECT}" Location="{SLO}/requests" ResponseLocation="{SLO}"/>
<NameIDFormat> {EMAIL} </NameIDFormat>
<AssertionConsumerService Binding="{POST}" Location="{OTHER_ACS}" index="0"/>
<AssertionConsumerService Binding="{POST}" Location="{PLAIN}" index="1"/>
<AssertionConsumerService Binding="{POST}" Location="{ACS}" index="2" isDefault="true"/>
<AttributeConsumingService>
<RequestedAttribute Name="urn:oid:2.5.4.42" isRequired="true"/><RequestedAttribute Name="email" isRequired="true"/>
<RequestedAttribute Name="{ROLE}" isRequired="true"/><RequestedAttribute Name="shoeSize"/>
</AttributeConsumingService></SPSSODescriptor></EntityDescriptor>"""
FOLLOWED = {
    "acs_urls": [ACS, OTHER_ACS],
    "acs_indexes": [2, 0],
    "name_id": "email",
    "slo_url": SLO,
    "attributes": {"given_name": "urn:oid:2.5.4.42"},
}


def test_a_reply_url_that_is_marked_as_not_the_default_comes_last():
    metadata = DEMANDING.replace('index="0"', 'index="0" isDefault="false"')
    assert provider_in(metadata.encode()).acs_urls == (ACS, PLAIN, OTHER_ACS)
    assert provider_in(metadata.replace('isDefault="true"', "").encode()).acs_urls == (PLAIN, ACS, OTHER_ACS)


@pytest.mark.parametrize(
    ("urls", "taken"), [([SLO, SLO], SLO), ([SLO, f"{SLO}2"], ""), ([SLO, ""], ""), ([PLAIN], ""), ([f"{SLO}/a b"], "")]
)
def test_a_sign_out_url_is_taken_only_if_it_is_usable_and_that_of_all_servers(urls, taken):
    assert (
        importing.import_metadata([ServiceProvider(ENTITY, (ACS,), (0,), slo_url=each) for each in urls]).slo_url
        == taken
    )


def test_the_command_takes_metadata_or_its_values(tmp_path):
    (file := tmp_path / "vpn.xml").write_bytes(GATEWAY)
    for given, urls in (([str(file)] * 2, []), ([ENTITY], [ACS, OTHER_ACS])):
        options, notes = saml_options(given, urls, "", has_groups=False)
        assert options == {"entity_ids": [ENTITY], "acs_urls": [ACS, OTHER_ACS], "acs_indexes": []}
        assert "same person" in notes[-1]
    for given in (ENTITY, __file__):
        with pytest.raises(InvalidArgument, match="--saml ENTITY_ID"):
            saml_options([given], [], "", has_groups=False)


@pytest.mark.parametrize(
    ("formats", "chosen", "name_id", "is_met"),
    [
        ((), "", "name", True),
        ((EMAIL, NAME), "", "name", True),
        (("urn:transient", PERSISTENT, EMAIL), "", "permanent_id", True),
        (("urn:transient",), "", "name", False),
        ((EMAIL,), "permanent_id", "permanent_id", False),
    ],
)
def test_the_name_stays_the_name_id_wherever_it_is_allowed(formats, chosen, name_id, is_met):
    found = importing.import_metadata([ServiceProvider(ENTITY, (ACS,), (0,), formats)], chosen)
    assert (found.name_id, not found.unmet) == (name_id, is_met)


def test_the_cluster_takes_every_attribute_that_an_import_can_choose():
    assert AttributeNames().names_to_send() == {each: each for each in ATTRIBUTES}
    for name, option in importing._OPTION_OF.items():
        assert SamlChoices(attributes={option: name}).are_valid(1), name


async def test_both_follow_the_metadata_and_a_later_change_keeps_that(desk, tmp_path, capsys):
    (file := tmp_path / "sp.xml").write_text(DEMANDING)
    assert await desk.cluster.command("application", "add", "one", "--saml", str(file)) == 0
    refused = await desk.send(await desk.get(f"{EDIT}?kind=saml"), EDIT, name="one", metadata=DEMANDING)
    assert "shoeSize" in refused.text, "the corrected form would lack the metadata"
    page = await desk.send(refused, EDIT, name="two", metadata=DEMANDING)
    for said in (capsys.readouterr().err, text_of(page)):
        assert [each in said for each in (ROLE, PLAIN, "same person", "shoeSize")] == [True, True, True, False]
    await desk.send(await desk.get(f"{EDIT}?name=two"), EDIT, name="Cloud", entity_ids=ENTITY)
    stored = await desk.applications()
    assert stored["two"] == stored["one"] | {"name": "Cloud"}, "an option was lost"
    assert FOLLOWED.items() <= stored["one"].items()

    text = (await desk.operator.get_site()).file
    assert "two" in editable.index_of(text, services.validate_site_file(text)).editable
    other = text.replace(b'name_id = "email"', b"name_id='email'")
    assert not editable.index_of(other, services.validate_site_file(other)).editable, "an option was lost"


async def test_a_console_changes_no_name_id_and_writes_no_invalid_choice(desk):
    async def is_stored(name, **choices):
        details = {"entity_ids": [ENTITY], "saml": {"name_id": "email"} | choices}
        wanted = EditableApplication(kind="saml", peers=[ACS, OTHER_ACS], checks_passwords=True, details=details)
        try:
            return bool(await desk.operator.change_application(name, wanted, (await desk.operator.get_site()).revision))
        except WatchwordError:
            return False

    assert await is_stored("one")
    assert not await is_stored("one", name_id="name")
    for choices in ({"name_id": "other"}, {"acs_indexes": [1]}, {"acs_indexes": [1, 65_536]}):
        assert not await is_stored("two", **choices), "it was stored"
    for attributes in ({"role": "a"}, {"email": "name"}, {"email": 'a"\npasswordless = true #'}, {"email": "file:a"}):
        assert not await is_stored("two", attributes=attributes), "it was stored"
