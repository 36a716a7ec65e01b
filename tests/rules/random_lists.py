"""Random lists of rules, for property tests."""

from random import Random
from typing import Any

NAMES = ["anna", "ben", "carl", "dora"]
GROUPS = ["sales", "admins"]
NETWORKS = ["10.0.0.0/8", "10.1.0.0/16", "2001:db8::/32", "0.0.0.0/0"]
ADDRESSES = ["10.1.2.3", "10.2.0.1", "192.0.2.7", "2001:db8::1", "2001:db9::1"]  # one from each range


def random_rules(random: Random, naming: float) -> list[dict[str, Any]]:
    def some(values: list[str]) -> list[str]:
        return random.sample(values, random.randint(1, len(values) // 2 + 1))

    rules = []
    for number in range(random.randint(2, 5)):
        action = random.choice(["require", "require", "require", "deny", "skip", "skip"])
        options = {
            "applications": (0.4, some(["vpn", "wiki", "entra"])),
            "groups": (0.35, some(GROUPS)),
            "users": (naming, some(NAMES)),
            "networks": (0.45, some(NETWORKS)),
            "report_only": (0.05, True),
            "methods": (0.4 * (action != "deny"), some(["passkey", "code", "text", "bypass"])),
            "unenrolled": (0.7 * (action != "deny"), random.choice(["allow", "deny", "enroll", "forward"])),
            "remember": (0.6 * (action != "deny"), random.choice(["1d", "2d"])),
        }
        chosen = {name: value for name, (chance, value) in options.items() if random.random() < chance}
        rules.append({"name": f"Rule {number}", "action": action, **chosen})
    return rules


def some_continuing(random: Random, rules: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """The rules, of which about half of those that can do so continue. Some of these state a default."""
    defaults = [{}, {}, {}, {"remember": "never"}, {"unenrolled": "email-link"}]
    return [
        each | {"continue": True} | random.choice(defaults)
        if each["action"] == "require" and random.random() < 0.5
        else each
        for each in rules
    ]
