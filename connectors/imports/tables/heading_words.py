"""What columns that are not imported are about, by parts of their headings in many languages."""

import re
from typing import Final

NAME_HEADING: Final = re.compile(
    r"^(?!.*(?:distinguish|canonical|\bou\b|user.?name|user.?id|login|domain|host|comput|file|datei|firm|compan|abteil|depart|group|grupp|team|manager|vorgesetz|stra[sß]"
    r"|street|ort\b|city|projekt|project|produ)).*"
    r"(?:name|\bsn\b|\bcn\b|known.?as|nome?\b|nombre|apellido|cognome|naam|navn|namn|jméno|příjmení|meno\b|priezvisko|nazwisko|imi[eę]|\bnév|nimi\b"
    r"|\bad[ıi]?\b|soyad|nume\b|(?<![gt])ime\b|имя|фамилия|фио|ім.я|прізвище|име\b|όνομα|επώνυμο|sobrenome|姓名|氏名|이름|성명"
    r"|(?:mitarbeiter(?:in)?|employee|person(?:en)?|wer|who)$)",
    re.IGNORECASE,
)
JOB_HEADING: Final = re.compile(
    r"title|titel|job|funktion|function|position|posi[cz]|rol[el]|beruf|stelle|aufgabe|cargo|puesto|ruolo|fonction"
    r"|dep|abteil|team|bereich|addr|adress|stra[sß]|street|city|\bort\b|company|firma",
    re.IGNORECASE,
)
STATE_HEADING: Final = re.compile(
    r"stat(?!ion)|estado|zustand|stav|durum|стат|状态|狀態|状態|在籍|상태|[aá][ck]t[ií]v", re.IGNORECASE
)
LEAVING_HEADING: Final = re.compile(
    r"^(?!.*(?:pass|pwd|kennwort|lizenz|licen[cs]e|prob|trial|vis[au]|ausweis|zertif|certif|führer|garant|schul|train|review"
    r"|check|untersuch|impf|medic)).*"
    r"(?:^(?:end|ende|fine?|slut|koniec|einde|loppu|vége|son|sfârșit)$|austritt|leav|exit|terminat|end.?dat|until|expir|\bbis\b|\bbaja|sortie|départ|uscita|cessa|uit.?dienst|ausgesch|t\.?o\.?m\b|\bvége|término|demissa|resign|\bsorti|vyřazen"
    r"|vertragsende|befrist|\bleft|last.?(?:work.*)?day|letzte.*tag|\bfin\b|cese|\bkonec|odchod|ayrıl|çıkış|slut+.?dat|fratr"
    r"|slutat|sluttet|saída|deslig|demiss|rescis|zwoln|výstup|ukonč|kilép|megszűn|încet|plecar|увол|звільн|напуск|αποχώρ"
    r"|λήξη|退職|離職|离职|퇴사|퇴직|gltgb|valid.?to|contract.?end|einde|poistu|päätty|lähtö|kündig|entlass|prestan|prenehan|off.?board|separation)",
    re.IGNORECASE,
)
REMARK_HEADING: Final = re.compile(
    r"remark|note|notiz|comment|kommentar|bemerk|anmerk|hinweis|observ|remarque|uwagi|opmerk|poznám|^info|sonstig|besonder",
    re.IGNORECASE,
)
# What is in these columns is no state, even if few people have it.
HARMLESS_HEADING: Final = re.compile(
    r"titel|title|anrede|salut|grade?\b|grad\b|suffix|prefix|zusatz|middle|second.?name|zweit|nick|spitz|rufname|maiden|geburt"
    r"|birth|initial|name|nom\b|nombre|apellido|cognome|naam|navn|namn|jméno|nazwisko|imi[eę]"
    r"|room|(?<!zeit)raum|zimmer|büro|office|floor|etage|stock|building|gebäude|haus|desk|platz|seat|locat|standort|\bort\b|city|stadt"
    r"|ville|città|ciudad|cidade|street|stra[sß]|addr|adress|plz|zip|postal|region|country|land\b|pays|país|paese|kraj"
    r"|dep|abteil|bereich|team|gruppe|group|division|unit|service|reparto|afdeling|dział|kostenst|cost|firma|company|branch"
    r"|funktion|function|position|posi[cz]|role|rolle|job|beruf|stelle|aufgabe|fonction|cargo|puesto|ruolo|qualif|skill"
    r"|manager|supervisor|vorgesetz|chef|leiter|boss|vertret|assist|mentor|buddy|contact|kontakt"
    r"|car\b|auto\b|wagen|fahrzeug|kennzeichen|plate|park|schlüssel|key|badge|ausweis|karte|card|laptop|notebook|device"
    r"|gerät|monitor|hardware|software|inventar|asset|serial|serie|handy|phone|telefon|mobil|fax|pager|durchwahl|extens"
    r"|mail|web|url|home|skype|teams|linkedin|sprach|lang|sex|gender|geschlecht|age\b|alter\b|foto|photo|bild"
    r"|erste.?hilfe|ersthelfer|first.?aid|brandschutz|fire|sicherheit|shirt|size|größe|schuh|diet|essen|meal|allerg|vegan"
    r"|eintritt|start|begin|since|seit|hire|joined|creat|erstellt|modif|change|geändert|last.?log|pass|pwd|kennwort"
    r"|pronoun|vehic|véhic|voiture|coche|bike|locker|spind|schrank|uniform|kleid|cloth|marital|famil|kind\b|kinder|child"
    r"|relig|nation|staats|blood|union|iban|impf|farbe|colou?r|bank|steuer|tax|salar|gehalt|lohn|wage|educat|ausbild|schul|school"
    r"|degree|abschluss|training|certif|zertif|kurs|course|zoom|slack|github|twitter"
    r"|hobby|verein|projekt|project|license|lizenz|führerschein|vorwahl|\bddd\b|area.?code|prefix"
    r"|person(?:al)?.?n|employee.?(?:id|n)|\bid\b|nr\b",
    re.IGNORECASE,
)
# The state of something else than the person.
FEATURE_HEADING: Final = re.compile(r"(?:mfa|2fa|2sv|otp|token|licen[cs]e).?(?:stat|enab|disab)", re.IGNORECASE)
# A later value than that of another column.
CHANGE_HEADING: Final = re.compile(
    r"(?<![a-z])(?:new(?!s)|neu|nouve|nuev|nuov|nieuw|nov[aoáéý]|now[aey]|ny[ta]?\b|uusi|új|yeni|нов|updated?\b|correct|korrig)"
    r"|replac|ersatz|rempla|sostitu|transfer|reassign|新",
    re.IGNORECASE,
)
