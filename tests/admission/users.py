"""The users and applications of a history, and the gates that they have."""

from dataclasses import dataclass

from tests.admission.model import AnyOf, Needs

INTRANET, PAYROLL = "intranet", "payroll"
WIKI = "wiki"  # with single sign-on, on pages that are configured by hand
SHOP, BLOG = PROGRAMS = "shop", "blog"  # with users of their own

# Payroll is a local group and Finance one of the directory, which `payroll` may permit. A rule may deny Contractors.
PERMITS_EVERYONE = "payroll permits everyone"
PERMITS = {"local:Payroll": "payroll permits Payroll", "directory:Finance": "payroll permits Finance"}
ADMITS_CONTRACTORS = "no rule denies contractors"
ADMITS_RECOVERY_CODES = "no rule excludes recovery codes"
ADMITS_BLOG_USERS = "no rule closes the blog"
CALLS_ARE_ALLOWED = "calls to Germany are allowed"


@dataclass(eq=False)
class User:
    """`label` names the user in gates. Unlike `name`, it never changes, and is never used again.

    `origin`: "staff", "file", "directory", "portal", "console", "fixed" (which no draw changes) or a program.
    """

    name: str
    label: str
    origin: str
    permanent_id: str = ""  # noted when the user is deleted
    refusals_left: int = 0  # before the history unlocks the user

    def __post_init__(self) -> None:
        self.exists = f"{self.label} exists"
        self.is_enabled = f"{self.label} is enabled"
        self.is_unblocked = f"{self.label} is not blocked"
        self.has_account = f"{self.label} is active in the directory"
        self.is_no_contractor = f"{self.label} is not in Contractors"
        self.is_not_denied = f"no rule denies {self.label}"
        self.is_in_payroll = f"{self.label} is in Payroll"
        self.is_in_finance = f"{self.label} is in Finance"

    @property
    def has_name(self) -> str:
        return f"{self.label} is called {self.name}"

    @property
    def is_own_user(self) -> bool:
        return self.origin in PROGRAMS

    @property
    def own_id(self) -> str:
        """The name by which a program knows its own user."""
        return self.name.rpartition(":")[2]

    @property
    def applications(self) -> tuple[str, ...]:
        return (self.origin,) if self.is_own_user else (INTRANET, PAYROLL)

    @property
    def is_known(self) -> list[str]:
        """What a command needs to find the user."""
        return [self.exists, self.has_name]

    @property
    def is_active(self) -> list[str]:
        return [*self.is_known, self.is_enabled, self.is_unblocked, self.has_account]

    @property
    def first_gates(self) -> list[str]:
        """What is open for a new user."""
        return [*self.is_active, self.is_no_contractor, self.is_not_denied]

    def needs_at(self, application: str, method: str = "") -> Needs:
        needs: list[Needs] = [*self.is_active]
        if application == INTRANET:
            needs.append(AnyOf((ADMITS_CONTRACTORS, self.is_no_contractor)))
        if application == PAYROLL:
            by_payroll = [PERMITS["local:Payroll"], self.is_in_payroll]
            by_finance = [PERMITS["directory:Finance"], self.is_in_finance]
            needs += [AnyOf((PERMITS_EVERYONE, by_payroll, by_finance)), self.is_not_denied]
        if application == BLOG:
            needs.append(ADMITS_BLOG_USERS)
        if application in {PAYROLL, SHOP} and method == "recovery-code":
            needs.append(ADMITS_RECOVERY_CODES)
        return needs
