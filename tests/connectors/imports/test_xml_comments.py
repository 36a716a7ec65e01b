"""python-pskc uses lxml, which keeps comments in the tree."""

from connectors.imports.tokens.formats.pskc import tokens_in_container

CONTAINER = b"""<KeyContainer Version="1.0" xmlns="urn:ietf:params:xml:ns:keyprov:pskc"><KeyPackage>
<DeviceInfo><SerialNo>12<!-- batch -->34</SerialNo></DeviceInfo>
<Key Id="1" Algorithm="urn:ietf:params:xml:ns:keyprov:pskc:hotp">
<Data><Secret><PlainValue><!-- seed -->MTIzNDU2Nzg5MDEyMzQ1Njc4OTA=</PlainValue></Secret></Data>
</Key></KeyPackage></KeyContainer>"""


def test_a_comment_does_not_shorten_a_value():
    (token,) = tokens_in_container(CONTAINER.decode())
    assert (token.serial, token.secret) == ("1234", b"12345678901234567890")
