"""The attributes of groups, of a client and of an upstream server in one acceptance."""

from frontends.radius import dictionary, packets
from frontends.radius.merging import (
    added_up,
    find_disputed_labels,
    find_replaced_labels,
    merge_attributes,
    with_upstream,
)


def pair(text: bytes) -> packets.Attribute:
    return 26, b"\0\0\0\x09\x01" + bytes([len(text) + 2]) + text


def test_a_groups_attributes_replace_those_for_all() -> None:
    other, aruba = b"\0\0\0\x0a\x01", b"\0\0\x39\xe7\x01"
    group = ((11, b"admins"), (26, other + b"\x03a"), (26, other + b"\x03b"))
    everybody = ((11, b"staff"), (25, b"x"), (26, other + b"\x03c"), (26, aruba + b"\x03d"))
    assert merge_attributes(group, everybody) == (*group, (25, b"x"), (26, aruba + b"\x03d"))


def test_pairs_of_name_and_value_replace_the_pair_of_that_name() -> None:
    """Otherwise an access list of the upstream server would be dropped as soon as another pair is set here."""
    ours = (pair(b"shell:priv-lvl=15"), pair(b"ip:dns-servers*192.0.2.53"))
    lists = (pair(b"ip:inacl#1=permit ip any any"), pair(b"ip:inacl#2=deny ip any any"))
    assert merge_attributes(ours, (*lists, pair(b"shell:priv-lvl=1"))) == (*ours, *lists)
    ours = (pair(b"ip:route=10.9.0.0 255.255.0.0"), pair(b"ip:inacl#2=permit tcp any any"))
    theirs = (pair(b"ip:route=10.1.0.0 255.255.0.0"), *lists)
    assert merge_attributes(ours, (*theirs, ours[0])) == (*ours, *theirs)


def test_several_attributes_of_a_vendor_in_one() -> None:
    """RFC 2865, section 5.26. Only the one that is set here is replaced."""

    def packed(*texts: bytes) -> packets.Attribute:
        return 26, b"\0\0\0\x09" + packets.attribute_bytes((1, text) for text in texts)

    ours, level, lists = packed(b"shell:priv-lvl=15"), b"shell:priv-lvl=1", (b"ip:inacl#1=deny", b"ip:inacl#2=deny")
    for theirs in (packed(level, *lists), packed(lists[0], level, lists[1]), packed(*lists)):
        assert merge_attributes([ours], [theirs]) == (ours, packed(*lists))
    other_form = 26, packed(*lists)[1] + b"\x01"
    assert merge_attributes([ours], [other_form]) == (ours, other_form)


def test_routes_add_up_and_what_is_replaced_is_named() -> None:
    ours = ((22, b"10.6.0.0/16"), (92, b"permit"), (11, b"same"), pair(b"shell:priv-lvl=15"))
    theirs = ((22, b"10.5.0.0/16"), (92, b"deny"), (11, b"same"), pair(b"priv-lvl=1"))
    sent = with_upstream(ours, theirs)
    assert (sent, find_replaced_labels(theirs, sent)) == ((*ours, theirs[0]), {"92", "26.9.1 priv-lvl"})
    assert merge_attributes(ours, theirs) == ours, "a group's routes replace those for all"


def test_lines_that_cisco_repeats_all_arrive() -> None:
    for name in (b"ipsec:route-set=", b"lcp:interface-config=ip "):
        assert with_upstream([pair(name + b"a")], [pair(name + b"b")]) == (pair(name + b"a"), pair(name + b"b"))
    for name in (b"ipsec:route-accept=", b"lcp:interface-config=ip vrf forwarding "):
        assert with_upstream([pair(name + b"a")], [pair(name + b"b")]) == (pair(name + b"a"),)


def test_a_user_in_two_groups_gets_one_level_and_one_vlan() -> None:
    first = (pair(b"shell:priv-lvl=1"), pair(b"ipsec:route-set=a"), (81, b"\x0010"))
    others = (pair(b"ipsec:route-set=b"), (81, b"\x0230"))
    assert added_up([first, (pair(b"shell:priv-lvl=15"), (81, b"20"), *others)]) == (*first, *others)


def test_what_groups_set_differently_is_named() -> None:
    def group(value: bytes) -> list[packets.Attribute]:
        pairs = (b"ip:inacl#1=", b"ip:route=", b"shell:priv-lvl=", b"ip:inacl#" + value + b"=")
        return [(25, value), (26, b"\0\0\x39\xe7\x02\x03" + value), *(pair(name + value) for name in pairs)]

    assert find_disputed_labels([group(b"2"), group(b"3")]) == {
        "25",
        "26.14823.2",
        "26.9.1 ip:inacl#1",
        "26.9.1 shell:priv-lvl",
    }
    assert not find_disputed_labels([[*group(b"2"), *group(b"3")], []])


def test_filter_rules_are_separated_and_stay_one_list() -> None:
    first, second = (
        dictionary.encode_attributes(dictionary.load([]), {"NAS-Filter-Rule": (rule, "deny")}) for rule in "ab"
    )
    assert b"".join(value for _, value in added_up([(), first, second])) == b"a\0deny"
    assert find_disputed_labels([first, second]) == {"92"}
    parts = dictionary.encode_attributes(dictionary.load([]), {"NAS-Filter-Rule": ("permit in ip ", "from any to any")})
    assert b"".join(value for _, value in parts) == b"permit in ip from any to any"
