"""The words in columns of yes and no, of states and of methods, as programs and people write them."""

from typing import Final

# Spreadsheets write yes and no in their own language.
_YES: Final = """
yes true 1 1.0 on y t ja wahr j x ✓ ✔ ☑ ☒ oui vrai o sì si vero sí s
verdadero sim verdadeiro waar tak prawda ano áno
pravda igen igaz evet doğru kyllä tosi sant sann sand jah tõene jā patiess taip tiesa da adevărat istina да истина так
істина вярно ya ναι αληθής αληθησ はい 是 예 כן نعم
"""
_NO: Final = """
☐ no false 0 0.0 off n f
nein falsch non faux falso não nee onwaar nie fałsz ne nepravda nem hamis hayır hayir yanlış
yanliş yanlis ei epätosi falskt falsk usann nei nej väär nē aplams netiesa nu fals neistina нет ложь ні хибність не
невярно tidak όχι ψευδής ψευδησ いいえ 否 아니오 아니요 לא لا
"""
FLAGS: Final = {**dict.fromkeys(_YES.split(), True), **dict.fromkeys(_NO.split(), False)}
# Whether somebody may sign in, in columns of a person's state. The last ones of each are Okta's and Duo's.
_MAY: Final = """
enabled active aktiv aktive aktiver aktiviert actif attivo activo activa ativo ativa actief aktywny aktywna aktivní
aktívny aktif activ aktivan aktivna aktiven aktív aktiivinen активен активна активный активний ενεργός ενεργοσ
allowed accepted member provisioned staged recovery locked_out password_expired
employed current probation onboarding part-time full-time admin owner ok anställd ansat ansatt pracuje
在职 在職 在籍 재직
"""
_MAY_NOT: Final = """
disabled inactive suspended inaktiv deaktiviert inactif inattivo inactivo inactiva inativo inativa inactief nieaktywny
nieaktywna neaktivní neaktívny pasif inactiv neaktivan neaktiven inaktív неактивен неактивный неактивний ανενεργός
ανενεργοσ denied deprovisioned deactivated terminated archived deleted blocked left ausgeschieden ausgetreten gesperrt
désactivé disattivato desactivado
"""
STATE_WORDS: Final = {
    **dict.fromkeys(_MAY.split(), True),
    **dict.fromkeys(
        ("locked out", "password expired", "primary owner", "notice period", "in dienst", "in forza"), True
    ),
    **dict.fromkeys(_MAY_NOT.split(), False),
}
# Without spaces and signs. The others are those of Azure MFA Server and Entra ID.
_METHODS: Final = {
    "oath-token": "oathtoken oath token totp hotp hardwaretoken softwareoath phoneappotp",
    "phone-call": "phonecall call voice voicecall twowayvoicemobile twowayvoiceoffice",
    "text-message": "textmessage text sms onewaysms",
    "app": "app mobileapp push phoneappnotification",
    "passkey": "passkey fido2",
}
METHOD_WORDS: Final = {word: method for method, words in _METHODS.items() for word in words.split()}
PIN_MODES: Final = {"standard": False, "otp": False, "pin": True, "otppin": True}  # of Azure MFA Server
