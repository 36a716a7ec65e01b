"""The columns of people in tables, with their names in other programs and languages."""

from collections.abc import Mapping
from typing import Final

from connectors.imports.tables.table import Table

# Each also with a word for number behind it.
_PHONES: Final = (
    "phone, mobile, mobilephone, cellphone, telephone, telefon, gsm, handy, mobil, mobiltelefon, tel, "
    "cell, tel mobil, natel, rufnummer, mobilrufnummer, tél, tél portable, tél mobile, téléphone mobile, "
    "numéro de téléphone, téléphone, portable, téléphoneportable, telefono, cellulare, teléfono, móvil, "
    "teléfono móvil, telefone, telemóvel, celular, telefoon, mobiel, telefon komórkowy, numer telefonu, "
    "komórka, tlf, puhelin, puhelinnumero, matkapuhelin, telefonní číslo, mobilní telefon, "
    "telefónne číslo, telefonszám, număr de telefon, telefon mobil, broj telefona, mobitel, "
    "telefonska številka, cep telefonu, telefon numarası, telefoninumber, tālrunis, telefonas, телефон, "
    "номер телефона, мобильный, мобильный телефон, мобільний, τηλέφωνο, κινητό"
)
# Parts of headings in other languages; columns with them are recognised by what is in them, too.
MOBILE_WORDS: Final = (
    r"携帯|手机|手機|휴대|핸드폰|มือถือ|di động|جوال|موبايل|محمول|همراه|נייד|मोबाइल"
    r"|мобіл|мобил|κινητ|მობილ|բջջային|farsím"
)
PHONE_WORDS: Final = rf"{MOBILE_WORDS}|電話|电话|전화|연락처|โทร|điện thoại|هاتف|تليفون|تلفن|טלפון|फ़ोन|հեռախոս|ტელეფონ"
# Active Directory and Entra ID, then spreadsheets in other languages.
COLUMNS: Final[Mapping[str, tuple[str, ...]]] = {
    "user": (
        *("userid", "username", "upn", "userprincipalname", "samaccountname", "login", "loginname", "logonname"),
        *("benutzer", "benutzername", "anmeldename", "utilisateur", "nomutilisateur", "nom d'utilisateur"),
        *("identifiant", "utente", "nome utente", "usuario", "nombre de usuario", "usuário", "utilizador"),
        *("nome de usuário", "nome de utilizador", "gebruiker", "gebruikersnaam", "użytkownik", "nazwa użytkownika"),
        *("användare", "användarnamn", "bruker", "brukernavn", "bruger", "brugernavn", "käyttäjätunnus", "käyttäjä"),
        *("uživatel", "uživatelské jméno", "přihlašovací jméno", "používateľ", "používateľské meno", "felhasználó"),
        *("user logon name", "pre-windows 2000 logon name", "benutzeranmeldename", "benutzerkennung"),
        *("felhasználónév", "utilizator", "nume de utilizator", "korisnik", "korisničko ime", "uporabnik"),
        *("uporabniško ime", "kullanıcı", "kullanıcı adı", "kasutaja", "kasutajanimi", "lietotājs", "lietotājvārds"),
        *("vartotojas", "vartotojo vardas", "пользователь", "имя пользователя", "логин", "користувач", "логін"),
        *("nom d'ouverture de session de l'utilisateur", "nombre de inicio de sesión de usuario"),
        *(
            "ユーザーID",
            "ユーザー名",
            "用户名",
            "账号",
            "帐号",
            "帳號",
            "登录名",
            "ログインID",
            "사용자",
            "아이디",
            "учётная запись",
        ),
        *("inlognaam", "потребител", "потребителско име", "χρήστης", "όνομα χρήστη"),
    ),
    "phone": tuple(
        name + ending for name in _PHONES.split(", ") for ending in ("", " number", " nummer", " no", " nr")
    ),
    "backup_phone": ("backupphonenumber",),
    "mail": (
        *(
            "email",
            "email id",
            "mail id",
            "emailaddress",
            "mailaddress",
            "emailadresse",
            "mailadresse",
            "courriel",
            "adresseemail",
        ),
        *(
            "indirizzo email",
            "posta elettronica",
            "correo",
            "correo electrónico",
            "correio eletrónico",
            "emailadres",
            "adres email",
        ),
        *("epost", "epostadress", "epostadresse", "sähköposti", "e-posta", "e-pošta", "e-pasts", "el. paštas"),
        *("email cím", "почта", "электронная почта", "эл. почта", "електронна пошта"),
    ),
    "language": (
        "preferredlanguage",
        "sprache",
        "sprachcode",
        "bevorzugte sprache",
        "lang",
        "korrespondenzsprache",
        "languagecode",
        "taalcode",
        "kieli",
        "asiointikieli",
        "nyelv",
        "dil",
        "limba",
        "keel",
        "valoda",
        "kalba",
        "jezik",
        "γλώσσα",
        "мова",
        "言語",
        "langue",
        "lingua",
        "idioma",
        "taal",
        "język",
        "språk",
        "jazyk",
        "язык",
    ),
    "method": (),
    "pin_mode": (),
    "group": ("gruppe", "groupe", "gruppo", "grupo", "groep", "grupa", "grupp", "skupina", "csoport", "группа"),
    "notify": (),
    "enabled": (
        *("is active", "is enabled", "active status", "פעיל", "ενεργός"),
        *("account enabled", "active", "aktiv", "aktiviert", "activé", "actif", "attivo", "activo", "ativo"),
        *("actief", "aktywny", "aktivní", "aktívny", "aktív", "aktif", "activ", "aktivan", "aktiven", "aktiivinen"),
        *("habilitado", "abilitato", "ingeschakeld", "активен", "активный"),
    ),
}
# Columns that say something about the others. The parts of a backup number are named like those of the first one.
BESIDE: Final[Mapping[str, tuple[str, ...]]] = {
    "country_code": (
        "phone country code",
        "country code number",
        "primary country code",
        "dialling code",
        "dialing code",
        "calling code",
        "ländervorwahl",
        "landesvorwahl",
    ),
    "extension": ("ext", "primary extension", "phone extension", "poste", "interno", "extensión", "anexo", "ramal"),
    "direct_dial": ("durchwahl", "dw", "nebenstelle", "klappe", "doorkiesnummer"),
    "backup_country_code": ("backup phone country code",),
    "backup_extension": ("backup phone extension",),
    "account_control": ("useraccountcontrol",),
    "disabled": (
        *(
            "block credential",
            "block sign in",
            "Anmeldeinformationen blockieren",
            "sign in blocked",
            "account disabled",
            "is disabled",
            "inactive",
            "suspended",
            "deaktiviert",
            "gesperrt",
            "blocked",
            "bloqué",
            "bloqueado",
            "bloccato",
            "geblokkeerd",
            "zablokowany",
            "inaktiv",
            "désactivé",
        ),
        *("inactif", "disabilitato", "inattivo", "deshabilitado", "inactivo", "desativado", "inativo", "inactief"),
        *("uitgeschakeld", "nieaktywny"),
    ),
}
ALL_COLUMNS: Final = {**COLUMNS, **BESIDE}


def is_our_export(table: Table) -> bool:
    return [*filter(None, table.headings)] == [*COLUMNS]
