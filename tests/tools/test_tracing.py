"""Which events belong to the trace of a stolen credential."""

import pytest

from tools.audit.tracing import UNSEEN, Trace
from watchword.v1.events_pb2 import AuditEvent

# A line has + if the trace of `bad` lists it, then the caller, the kind, the user, and further fields.
STORIES = {
    "created credentials": """
        + bad client_added - subject=client/two
        + two api_key_added - subject=key/three
        + key/three user_disabled anna
        - three user_enabled anna
        - badge user_enabled anna
        + bad node_invited - subject=1f
        + join/1f member_added - subject=2e
        + node/2e client_added - subject=client/root@x
        + root@x user_disabled anna
    """,
    "names that are given out again": """
        - two user_added anna
        + bad client_added - subject=client/two/2
        + client/two/2 user_disabled anna
        - op client_added - subject=client/bad/2
        - client/bad/2 user_enabled anna
        - op cluster_restored -
        - op client_added - subject=client/two/2
        - client/two/2 user_enabled anna
    """,
    "staff": """
        - person/eve user_unlocked anna
        + bad role_set eve subject=helpdesk
        + person/eve user_unlocked anna
        - sync user_renamed eve
        - sync user_renamed eva
        - sync user_added eve
        - person/eve user_unlocked anna
        + person/eva user_unlocked anna
        - op user_deleted eva
        - op user_restored eva
        + person/eva user_unlocked anna
        - op role_set eva subject=none
        - op role_set eva subject=helpdesk
        - person/eva user_unlocked anna
    """,
    "the namesake of a deleted user": """
        + bad role_set eve subject=operator
        + bad bypass_issued eve
        - op user_deleted eve
        - op user_added eve
        - person/eve user_unlocked anna
        - vpn verify eve token_id=bypass
    """,
    "tokens": """
        + bad token_added - token_id=t1
        - op token_assigned anna token_id=t1
        + vpn verify anna token_id=t1
        - vpn verify anna token_id=t0
        - op token_deleted anna token_id=t1
        + bad token_assigned anna token_id=t2
        + vpn verify anna token_id=t2
        - op token_assigned bob token_id=t2
        - vpn verify bob token_id=t2
    """,
    "a lost token that is enabled again": """
        - op token_enabled anna token_id=t0
        + bad token_enabled anna token_id=t1
        - vpn verify anna token_id=t0
        + vpn verify anna token_id=t1
    """,
    "a deleted token that is restored": """
        - op token_restored anna token_id=t0
        + bad token_restored anna token_id=t1
        - vpn verify anna token_id=t0
        + vpn verify anna token_id=t1
    """,
    "codes and phones": """
        + bad bypass_issued anna
        - vpn verify bob token_id=bypass
        + vpn verify anna token_id=bypass
        - op bypass_issued anna
        - vpn verify anna token_id=bypass
        + bad recovery_codes_issued anna
        + vpn verify anna token_id=recovery-code
        - vpn verify anna token_id=text-message
        + bad user_changed anna changed=backup_phone
        - op user_changed anna changed=phone
        + vpn verify anna token_id=text-message
        - op user_changed anna changed=backup_phone
        - vpn verify anna token_id=text-message
    """,
    "a device that is added through a link": """
        + bad link_shown anna
        + portal session_opened anna subject=link
        + portal token_added anna token_id=t1 by_user=1
        - portal token_added bob token_id=t2 by_user=1
        - portal token_added anna token_id=t3 by_user=1 at_ms=3600000
        + vpn verify anna token_id=t1 at_ms=3600000
        - op enrolment_requested anna at_ms=3600000
        - portal session_opened anna subject=link at_ms=3600000
    """,
    "a planted token opens the console": """
        + bad token_added boss token_id=t1
        - console console_opened boss
        - person/boss user_unlocked anna
        + console verify boss token_id=t1 request_id=same
        + console console_opened boss request_id=same
        + person/boss user_unlocked anna
    """,
}


def told(story, client="bad"):
    trace = Trace(client)
    for number, line in enumerate(story.strip().splitlines()):
        sign, caller, kind, user, *rest = line.split()
        forms = {"changed": str.split, "by_user": bool, "at_ms": int}
        fields = {name: forms.get(name, str)(text) for name, text in (each.split("=") for each in rest)}
        event = AuditEvent(
            kind=kind,
            client=caller if "/" in caller else f"client/{caller}",
            user_id=user.strip("-"),
            reason="REASON_ACCEPTED" if kind == "verify" else None,
            **{"request_id": str(number)} | fields,
        )
        assert trace.includes(event) == (sign == "+"), f"the trace is wrong about: {line.strip()}"
    return trace.warnings()


@pytest.mark.parametrize("name", STORIES)
def test_a_trace_lists_what_stems_from_the_credential(name):
    assert told(STORIES[name])[-1] == UNSEEN


def test_a_trace_says_what_it_leaves_out():
    assert "client/bad/2 is not followed" in told(STORIES["names that are given out again"])[0]
    assert "secrets were copied" in told("+ bad tokens_exported -")[0]
    assert "did nothing" in told("- key/bad tokens_exported -")[0]
    renamed = "- sync user_renamed eve\n- sync user_renamed eva\n+ person/eva user_unlocked anna"
    assert "had another name" in told(renamed, "person/Eva")[0]
