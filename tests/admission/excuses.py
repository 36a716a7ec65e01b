"""The calls and commands that no history needs to draw, because they can't change who gets in.

Everything else must succeed at least once in the short history, or its test fails. So for a new call or command, write
a draw in `draws/`, or add it here under a reason that is true of it.
"""

CALLS = {
    "only reads": """
        Administration/CheckToken Administration/CheckTokens Administration/GetIdentity Administration/GetSettings
        Administration/GetUser Administration/ListApprovals Administration/ListClients Administration/ListDeletedTokens
        Administration/ListDeletedUsers Administration/ListTokens Administration/ListUsers Administration/SelectUsers
        ApiKeys/ListApiKeys Authentication/FindKnownNames Authentication/GetAcrRules Authentication/GetClaims
        Authentication/IsUserActive Backup/ExportTokens Challenges/GetEnrollment Cluster/GetAuthority Cluster/GetKeys
        Cluster/GetStatus Cluster/ListJoinCodes Cluster/ListLeases Console/FindPeople Console/GetOverview
        Console/GetReport Console/ListChanges Console/ListGroups Console/ListSignIns Events/Read People/CheckPeople
        People/ListMail Phones/GetPhones Rules/CheckGroups Rules/ExplainRules Rules/ListForwarded
        Site/CheckServiceAccount Site/GetBreakIn Site/ListApplications Site/ListProblems Site/ListSecrets
    """,
    "checks a proof, or applies the rules, and neither issues nor revokes anything": """
        Authentication/CheckOfflineKey Authentication/IdentifyByCode Authentication/IdentifyByPasskey
        Authentication/RecheckFirstFactor Authentication/VerifyMsChap Authentication/VerifyStream Challenges/Assess
        Challenges/Cancel Challenges/Exempt Challenges/RecheckSignIn Phones/BeginCallerCheck Phones/FinishCallerCheck
        Phones/TestPhone Phones/VerifyCaller SelfService/BeginByLink SelfService/ConfirmSession
        SelfService/MailConfirmation SelfService/ProveCaller
    """,
    "carries other calls or jobs, or the state of one sign-in from step to step": """
        Authentication/GetContinuation Authentication/PutContinuation Authentication/TakeContinuation Calls/Stream
        Errands/Attend
    """,
    "counts or records tries of a password, which the directory decides": """
        Authentication/BeginPasswordChange Authentication/FinishPasswordChange Authentication/ReleasePasswordTry
        Authentication/ReservePasswordTry People/ReportLockoutPolicy SelfService/BeginPassword
        SelfService/FinishPassword
    """,
    "ends connections of users who were shut out by other calls": """
        Challenges/RecordSignedIn Challenges/TakeDisconnects People/SettleDisconnects
    """,
    "records a report, or changes a name, a picture or a notification": """
        App/SetPush Authentication/RecordLogonNames Authentication/RecordRefusals Cluster/ReportFailedServers
        Console/ReviewFraudReport Phones/ReportFraud SelfService/RenameDevice Site/AcknowledgeProblem
        Site/ChangeBranding Site/RecordDrill Site/ReportProblems
    """,
    "says when or where work is done": """
        Cluster/AcceptClock Cluster/RenewLease Cluster/TransferLeadership Console/RequestBackup People/RequestSync
        People/RetryMail Site/RequestCheck Site/SetLocation
    """,
    "concerns a key or certificate with which the site proves itself to others": """
        Site/ChangeSamlKey Site/StoreCertificate
    """,
    "stages a part of a file, which only a drawn call puts into effect": "Rules/PutRulesPart",
    "renews the certificate of an agent or of root, which has expired without being revoked": "Site/RenewExpired",
}

COMMANDS = {
    "only reads": """
        alerts test, api-key list, application list, application show, archive list, archive verify, authority status,
        backup list, break-in status, client list, config check, diagnose, directory check, directory groups,
        directory plan, directory status, directory why, drill, events search, events tail, events verify,
        export create, export open, group list, group show, help, key list, lease list, machine codes, machine list,
        mail preview, mail status, mail test, node list, phones status, phones test, report, rules explain,
        rules forwarded, rules show, settings show, site check, site history, status, support-bundle, token export,
        token list, user deleted, user identity, user list, user show, version, web languages
    """,
    "checks a proof, and neither issues nor revokes anything": "verify",
    "runs a program that acts only by calls": """
        connector alerts, connector imports, connector mail, connector push, connector syslog, connector texts,
        connector voice, container, ldap, radius, up, web entra people
    """,
    "installs, restarts or removes a machine, and otherwise does what drawn commands do": """
        drain, join, leave, node renew, restart, setup
    """,
    "makes only calls that are excused": """
        acknowledge, application activate-key, application prepare-key, mail retry, node accept-clock, node transfer
    """,
    "changes only files that no sign-in reads": "backup prune, events import, web signing-key",
    "says when or where work is done": "lease release",
    "dates a break-in, which shortens the lists to review": "break-in began",
}


def list_excused_calls() -> list[str]:
    return [name for names in CALLS.values() for name in names.split()]


def list_excused_commands() -> list[str]:
    return [name.strip() for names in COMMANDS.values() for name in names.split(",")]
