"""Knows the words for places, machines, functions and firms, which phone lists have beside people.

Usual last names are not among them, although many are such words: Koch, Hall, Ward, Porter, Gast.
"""

import re
from functools import lru_cache
from typing import Final
from unicodedata import normalize

_ENGLISH: Final = """
room rooms boardroom desk dock gate door lobby foyer reception receptionist office offices lab labs laboratory warehouse
storeroom storage stockroom workshop garage kitchen canteen cafeteria cafe hallway corridor suite basement building
parking carpark lift elevator entrance exit yard depot factory conference meeting classroom auditorium library gym
toilet restroom wc hangar ramp counter checkout kiosk showroom shop store outlet headquarters hq campus theatre surgery
icu stairwell annex lounge pantry vault archive cellar laundry wardroom gatehouse mailroom postroom playground treatment
printer printers copier photocopier scanner fax telefax plotter server servers laptop notebook tablet ipad iphone router
modem firewall camera cctv alarm pager phone phones telephone handset headset cordless dect mobile cellphone sim simcard
hotspot hotline helpline landline extension voicemail mailbox switchboard intercom doorbell terminal workstation machine
device projector beamer vending truck forklift vehicle poolcar tractor sensor gateway appliance info information admin
administrator operator oncall call callout standby duty emergency ambulance police security guards watchman caretaker
janitor cleaners cleaning facilities maintenance housekeeping drivers courier couriers visitor visitors guests temp
temps trainee trainees contractor contractors vendor supplier suppliers customer customers agency staff crew squad shift
nightshift dayshift department dept division marketing accounting accounts payroll finance purchasing procurement
purchase payables receivables invoices invoice careers
logistics shipping receiving delivery deliveries dispatch personnel legal compliance production manufacturing assembly
quality research engineering management secretariat committee council team teams group family helpdesk support service
services servicedesk callcenter callcentre center centre spare spares reserve reserved backup shared generic dummy test
tester testing testuser demo example unknown unassigned unused vacant vacancy tbd tba nn placeholder default system svc
noreply postmaster webmaster hostmaster newsletter mailing distribution nurses nursing midwives rota weekend night ltd
limited inc llc llp plc corp corporation companies holding holdings associates consulting solutions systems technologies
software insurance hotel hostel motel restaurant pizzeria pizza bistro pub taxi taxis cab cabs airport railway travel
pharmacy chemist clinic hospital dentist physiotherapy school college university kindergarten plumber plumbers plumbing
electrician electricians electrical locksmith bakery florist printing telecom telekom vodafone dhl ups fedex dpd gls
landlord catering caterer repairs hardware supplies rental rentals logistic warden aid firstaid cabin cabins goods
inwards outwards inbound outbound tool tools diner gas cooler coffee starter starters hire hires confirmed confirm club
clubhouse salon studio studios point resources human controlling foo qwerty asdf todo conf boardrooms breakout huddle
podium stage backstage greenroom dressing rehearsal control editor newsroom pharmacist radiology xray pathology
maternity outpatients outpatient triage ultrasound physio recovery theatres porters matron practice crossing signal
signalbox platform track scaffold site sites compound welfare generator boiler boilers chiller pump pumps valve heating
ventilation aircon plantroom meter sprinkler forwarding freight haulage trucking cargo parcel parcels mail packing
picking pickers loading unloading despatch inventory stocks returns claims complaints enquiries inquiries orders
ordering invoicing billing payable receivable treasury audit auditor auditors treasurer chairman chair bursar registrar
admissions alumni faculty students student pupil pupils parents nursery playgroup creche chapel rectory vicarage diocese
foundation trust society association federation institute institution ministry embassy consulate court tribunal prison
barracks sweeper gardeners gardening landscaping window windows roofing roofers flooring joinery carpentry masonry
painting decorators glazing fencing drains drainage waste recycling skips pest removals movers drycleaning supermarket
grocery grocer newsagent bookshop stationery optician opticians tailor boutique jewellers banking estate estates
lettings realty broker brokers mortgage pension pensions solicitor solicitors lawyers lawyer notary accountants advisors
advisers consultancy consultants recruitment recruiting agencies outsourcing hosting provider telco broadband internet
wifi wlan network networks infrastructure datacenter datacentre noc soc devops sysadmin monitoring alerts incident
incidents escalation escalations ticket tickets phishing spam scan scans scanning copy copies print fob badge badges
keys locker lockers charger display displays screen screens tv television speaker speakers conferencecall polycom webex
zoom skype bookings booking reservations reservation frontdesk concierge bellboy valet barista waiter waiters kitchens
chef chefs banquet banqueting events event wedding spa sauna poolside fitness tennis golf football crossfit squash
bowling arena stadium museum gallery exhibition stand cinema dispatcher dispatchers riders pilot hangars tower deckhand
"""
_GERMAN: Final = """
büro empfang pforte pförtner eingang ausgang lager warenlager außenlager zentrallager materiallager hochregallager
werkstatt lagerhalle werkhalle sporthalle turnhalle produktionshalle küche teeküche kantine dachboden tiefgarage
parkplatz parkhaus aufzug fahrstuhl treppenhaus flur besprechung konferenz sitzung schulung archiv bibliothek labor
praxis apotheke klinik krankenhaus station ambulanz notaufnahme toilette rampe warenannahme versand poststelle
leitstelle zentrale filiale niederlassung zweigstelle geschäftsstelle außenstelle standort betrieb baustelle bauhof
schule raum zimmernummer saal stockwerk etage gebäude drucker kopierer handy telefon notruf notfall notdienst
sprechanlage anrufbeantworter rechner maschine automat stapler fahrzeug dienstwagen firmenwagen lkw pkw kasse kamera
ersatzhandy ersatzgerät leihgerät hausmeister hausverwaltung verwaltung reinigung putzfrau putzdienst sekretariat
sekretärin buchhaltung personalabteilung betriebsrat personalrat abteilung vertrieb verkauf einkauf geschäftsführung
geschäftsleitung leitung schichtleitung schichtleiter schicht frühschicht spätschicht nachtschicht dienst bereitschaft
wache sicherheitsdienst fahrer kurier spedition lieferant kunde kunden kundendienst besucher gäste azubi auszubildender
auszubildende praktikant praktikantin aushilfe leiharbeiter zeitarbeit vertretung ersatz unbesetzt vakant unbekannt
diverse sonstige allgemein gruppe familie fam ehepaar eheleute geschwister gebrüder gebr feuerwehr polizei
rettungsdienst betriebsarzt stadtwerke gemeinde rathaus verein verband stiftung edv gmbh mbh ag kg ohg gbr kgaa
versicherung sparkasse volksbank kanzlei steuerberater steuerberatung rechtsanwälte notariat architekturbüro autohaus
tankstelle bäckerei metzgerei fleischerei schreinerei tischlerei gärtnerei druckerei gasthaus gasthof gaststätte
wirtshaus imbiss getränke blumen elektro sanitär heizung dachdecker schlüsseldienst umzüge reisebüro verlag buchhandlung
malerbetrieb bauunternehmen hausarzt zahnarzt tierarzt portier nachtportier konfi konferenzraum besenkammer sprechstelle
messestand baucontainer container disposition dispo rezeption objektschutz wachschutz schranke parkdeck grundschule
schlosserei malermeister fensterbau supermarkt getränkemarkt rewe edeka aldi lidl krankenkasse aok barmer giftnotruf
heizungskeller videoüberwachung überwachung beauftragter beauftragte datenschutz gleichstellung putzkolonne müllabfuhr
friseur frisör friseursalon fußballverein sportverein rotes kreuz drk asb johanniter malteser thw infopoint meldestelle
bühne redaktion assistenz vorzimmer röntgen nachfolger nachfolge nachfolgerin neueinstellung stelle mustermann
musterfrau besprecher standleitung nebenstelle durchwahl amtsleitung vermittlung poolhandy leihwagen mietwagen fuhrpark
werkschutz werksfeuerwehr werkstor haupttor nebentor hintereingang haupteingang seiteneingang lieferanteneingang
warteraum wartezimmer sprechzimmer behandlung behandlungsraum operationssaal kreißsaal kreissaal schwesternzimmer
arztzimmer pflege pflegedienst pflegestation sozialstation altenheim seniorenheim wohnheim wohngruppe internat
lehrerzimmer hausaufgaben nachhilfe elternbeirat elternvertreter förderverein schulamt pfarrbüro pfarrei kirchengemeinde
gemeindebüro kirchenbüro friedhof bestattungen bestatter montage monteur monteure montageteam kolonne baustellenhandy
bauleitung polier kran kranführer staplerfahrer gerüst gerüstbau tiefbau hochbau trockenbau innenausbau metallbau
stahlbau messebau ladenbau maschinenbau anlagenbau holzbau fliesen parkett estrich fenster türen rollladen markisen
küchen möbel qualitätssicherung qualität instandhaltung wartung technik haustechnik gebäudetechnik betriebstechnik
störung störungen störungsstelle störmeldung alarm alarmanlage brandmeldeanlage bma aufschaltung einbruchmeldeanlage
konstruktion entwicklung fertigung endmontage vormontage galvanik lackiererei gießerei dreherei fräserei härterei
schweißerei stanzerei spritzguss verpackung kommissionierung wareneingang warenausgang retouren reklamation
reklamationen auftragsannahme bestellung bestellungen rechnungen rechnungswesen mahnwesen lohnbüro lohnbuchhaltung
controlling personal personalwesen rechtsabteilung revision kassen infotheke theke tresen ausschank biergarten
schankanlage spülküche bankett rezeptionist zimmerservice housekeeping wellness sauna schwimmbad schwimmhalle
kletterhalle fitnessstudio fahrschule autovermietung werbeagentur agentur immobilien hausbank volkshochschule jobcenter
arbeitsagentur arbeitsamt finanzamt ordnungsamt standesamt amtsgericht landratsamt bürgerbüro ministerium botschaft
konsulat firma fremdfirma dienstleister subunternehmer nachunternehmer leihfirma lieferdienst pizzaservice besetzt
verfügbar reserviert intern extern externe externer unbenannt namenlos gesucht offene offen leitwarte warte schaltraum
schaltwarte kraftwerk umspannwerk wasserwerk klärwerk pumpstation trafostation
"""
_FRENCH: Final = """
accueil réception atelier entrepôt magasin dépôt quai portail entrée sortie cuisine cantine ascenseur imprimante copieur
photocopieur télécopie télécopieur ordinateur portable serveur secours urgence urgences astreinte gardien gardiennage
concierge conciergerie sécurité ménage nettoyage entretien dépannage chauffeur livreur livraison coursier fournisseur
visiteur visiteurs invité stagiaire apprenti intérimaire remplaçant équipe groupe famille comptabilité compta direction
secrétariat ressources humaines ventes achats informatique technique usine agence succursale mairie préfecture école
lycée crèche hôpital clinique pharmacie boulangerie boucherie hôtel banque assurance assurances société entreprise
établissements ets sarl sasu eurl plombier plomberie électricien serrurier disponible inconnu réunion formation pompiers
gendarmerie syndic bâtiment étage téléphonique loge standardiste chez boutique supermarché tabac pressing coiffeur salon
studio régie plateau vestiaire infirmerie infirmière médecin dentiste ambulancier radiologie laboratoire bloc chambre
guichet caisse logistique expédition expéditions réserve approvisionnement transports transport livraisons quincaillerie
menuiserie peinture chauffage climatisation chantier grutier échafaudage location immobilier notaire avocat avocats
huissier comptable commercial marketing juridique qualité recherche développement bureaux siège succursales filiale
syndicat association fédération fondation paroisse église ambassade consulat tribunal ministère libre provisoire
inconnue essai bidon anonyme nouveau nouvelle collaborateur
"""
_SPANISH_AND_PORTUGUESE: Final = """
recepción oficina despacho almacén taller fábrica muelle entrada salida cocina cantina comedor garaje ascensor impresora
fotocopiadora servidor portátil móvil teléfono centralita urgencias emergencias vigilante vigilancia seguridad conserje
conserjería portería limpieza mantenimiento conductor chófer repartidor proveedor cliente clientes visitante visitas
invitado becario suplente equipo grupo familia servicio contabilidad administración dirección secretaría recursos
humanos ventas compras informática soporte producción sucursal ayuntamiento escuela colegio hospital clínica farmacia
panadería restaurante banco seguros empresa sociedad fontanero electricista cerrajero vacante desconocido reserva prueba
pruebas reuniones bomberos policía tienda bodega laboratorio edificio recepção escritório armazém portaria porteiro
cozinha refeitório garagem elevador impressora telemóvel celular telefone emergência plantão vigia segurança limpeza
manutenção motorista fornecedor convidado estagiário equipe equipa família serviço suporte contabilidade administração
direção diretoria vendas produção prefeitura escola farmácia padaria encanador eletricista desconhecido teste reuniões
loja depósito laboratório bombeiros polícia juntas mecánico mecánica taxista transportes transporte logística
expediciones envíos paquetería ferretería carpintería pintura calefacción climatización obra obras grúa andamios
alquiler inmobiliaria notaría abogados asesoría gestoría peluquería supermercado estanco tintorería gimnasio piscina
academia instituto guardería universidad enfermería enfermera médico dentista radiología quirófano planta consulta
consultas caja taquilla calidad desarrollo investigación legal central delegación sede sindicato asociación fundación
parroquia embajada consulado juzgado ministerio libre provisional empleado empleada anónimo expedição entregas
transportadora guindaste imobiliária cartório advogados contador cabeleireiro creche universidade enfermaria enfermeira
radiologia caixa bilheteria qualidade desenvolvimento pesquisa jurídico matriz associação fundação paróquia igreja
embaixada ministério livre provisório funcionário anônimo
"""
_ITALIAN_AND_ROMANIAN: Final = """
ufficio portineria accoglienza magazzino officina fabbrica stabilimento ingresso uscita parcheggio ascensore stampante
fotocopiatrice centralino emergenza reperibilità vigilanza sicurezza custode pulizie manutenzione autista corriere
fornitore visitatore ospite stagista tirocinante apprendista squadra gruppo famiglia servizio assistenza contabilità
amministrazione direzione segreteria risorse umane vendite acquisti produzione scuola ospedale farmacia panificio
ristorante trattoria osteria albergo banca assicurazione assicurazioni società ditta studio idraulico elettricista
sconosciuto riserva prova riunioni negozio carabinieri polizia srl spa snc recepție birou depozit fabrică bucătărie
intrare imprimantă urgențe pază curățenie întreținere șofer curier furnizor vizitator oaspete stagiar echipa serviciu
contabilitate administrație conducere vânzări achiziții producție filială primărie școala spital farmacie brutărie
asigurări instalator necunoscut rezervă pompieri poliție spedizioni trasporti logistica ferramenta falegnameria
riscaldamento climatizzazione cantiere gru noleggio immobiliare notaio avvocati commercialista parrucchiere supermercato
tabaccheria lavanderia palestra piscina asilo università infermeria infermiera medico dentista radiologia ambulatorio
cassa biglietteria qualità sviluppo ricerca legale sede sindacato associazione fondazione parrocchia ambasciata
consolato tribunale ministero provvisorio dipendente anonimo riunione
"""
_DUTCH_AND_NORDIC: Final = """
balie receptie kantoor magazijn werkplaats fabriek keuken kantine ingang uitgang vergaderzaal vergaderkamer
vergaderruimte kopieerapparaat telefoon mobiel noodnummer storingsdienst wachtdienst bewaking beveiliging conciërge
schoonmaak onderhoud koerier leverancier bezoeker stagiair stagiaire uitzendkracht invaller groep boekhouding
administratie directie secretariaat verkoop inkoop personeelszaken productie filiaal vestiging gemeente ziekenhuis
kliniek apotheek bakkerij slagerij verzekering bedrijf loodgieter elektricien onbekend brandweer politie huisarts
tandarts bv nv vof växel kontor verkstad verksted værksted fabrik fabrikk kjøkken køkken matsal mötesrum møterom
mødelokale konferens konferanse skrivare skriver kopiator jour vakt vagt vaktmästare vaktmester pedel renhold rengøring
underhåll vedlikehold chaufför sjåfør kund besökare gjest lärling lærling vikar grupp familj tjänst tjeneste ekonomi
økonomi regnskap administration ledning försäljning salg inköp indkøb produktion filial kommun kommune skola skole
sjukhus sykehus sygehus klinik apotek bageri bakeri restaurang försäkring bolag aktiebolag rörmokare rørlegger
elektriker okänd ukjent ukendt butik butikk brandkår brannvesen politi aps vastaanotto toimisto varasto tehdas keittiö
ruokala hissi neuvotteluhuone kokoushuone tulostin palvelin puhelin päivystys vartija vartiointi huolto siivous
kuljettaja asiakas vierailija harjoittelija tiimi ryhmä perhe palvelu kirjanpito hallinto sihteeri myynti henkilöstö
tuotanto koulu sairaala apteekki leipomo ravintola pankki vakuutus yritys putkimies tuntematon testi kauppa poliisi oy
oyj logistiek expeditie transport verhuur makelaar notaris advocaten supermarkt sportschool zwembad crèche universiteit
verpleging verpleegster radiologie polikliniek kassa kwaliteit ontwikkeling onderzoek juridisch hoofdkantoor vakbond
vereniging stichting ambassade consulaat rechtbank ministerie nieuwe medewerker onbezet begane vergadering portier
portiersloge frakt leverans leverance levering uthyrning utleie udlejning mäklare advokat frisör frisør gym simhall
svømmehall förskola barnehage børnehave universitet sjuksköterska sykepleier sygeplejerske röntgen røntgen kvalitet
utveckling utvikling udvikling forskning juridik huvudkontor hovedkontor fackförening fagforening förening forening
stiftelse kyrka ambassad domstol departement nyanställd nyansatt medarbetare medarbeider möte møte sammanträde resepsjon
kuljetus vuokraus kampaamo uimahalli päiväkoti yliopisto sairaanhoitaja laatu kehitys tutkimus yhdistys säätiö
seurakunta kirkko suurlähetystö
"""
_SLAVIC: Final = """
recepcja biuro magazyn warsztat fabryka brama kuchnia stołówka wejście wyjście winda pokój konferencyjna drukarka
kopiarka serwer komórka dyżur dyżurny ochrona portiernia dozorca sprzątaczka sprzątanie konserwator kierowca dostawca
stażysta praktykant zespół grupa rodzina serwis księgowość administracja dyrekcja zarząd kadry sprzedaż zakupy produkcja
oddział urząd gmina szkoła szpital klinika apteka piekarnia restauracja ubezpieczenia firma hydraulik elektryk nieznany
rezerwa sklep policja przychodnia kasa recepce recepcia kancelář kancelária sklad dílna dielňa továrna brána vrátnice
vrátnica vrátný kuchyně jídelna vchod výtah zasedačka zasadačka místnost tiskárna tlačiareň kopírka pohotovost ostraha
údržba úklid řidič kurýr dodavatel zákazník návštěva brigádník stážista tým skupina rodina servis účtárna učtáreň
ředitelství sekretariát prodej nákup výroba pobočka úřad úrad škola nemocnice nemocnica lékárna lekáreň pekárna
restaurace pojišťovna instalatér elektrikář neznámý rezerva prodejna hasiči policie recepcija ured pisarna skladište
skladišče radionica delavnica tvornica tovarna kuhinja ulaz vhod dizalo dvigalo dvorana soba pisač tiskalnik poslužitelj
strežnik dežurstvo dežurni varnostnik domar hišnik čišćenje čiščenje održavanje vzdrževanje vozač voznik dobavljač
dobavitelj kupac pripravnik obitelj služba računovodstvo uprava tajništvo prodaja nabava proizvodnja podružnica općina
občina bolnica bolnišnica ljekarna lekarna pekara pekarna restoran tvrtka podjetje električar nepoznat neznan trgovina
vatrogasci gasilci policija ресепшн приёмная приемная приймальня офис офіс склад мастерская майстерня завод цех кухня
столовая їдальня вход вхід лифт ліфт переговорная переговорна зал комната кабинет кабінет принтер сканер сервер факс
телефон дежурный черговий охрана охорона вахта уборка уборщица прибирання водитель водій курьер поставщик постачальник
клиент клієнт гость гість стажер стажёр команда группа група семья служба бухгалтерия бухгалтерія администрация
адміністрація отдел відділ продажи продажі производство филиал філія школа больница лікарня аптека пекарня ресторан банк
страхование компания компанія фирма сантехник электрик неизвестно резерв тест магазин полиция поліція ооо тов рецепция
работилница główna główny konferencyjny transport spedycja logistyka budowa dźwig wynajem nieruchomości notariusz
adwokaci fryzjer siłownia basen przedszkole uniwersytet pielęgniarka pielęgniarki lekarz dentysta rentgen laboratorium
jakość rozwój badania prawny centrala związek stowarzyszenie fundacja parafia kościół ambasada konsulat ministerstwo
pracownik doprava přeprava logistika stavba jeřáb pronájem reality notář advokáti kadeřník posilovna bazén školka
univerzita sestra lékař zubař laboratoř pokladna kvalita vývoj výzkum právní centrála odbory sdružení nadace farnost
kostel velvyslanectví soud ministerstvo zaměstnanec prijevoz prevoz gradilište gradbišče najem odvjetnik odvetnik frizer
teretana bazen vrtić vrtec sveučilište medicinska liječnik zdravnik blagajna kvaliteta razvoj sindikat udruga društvo
zaklada župa crkva veleposlanstvo sud ministarstvo zaposlenik доставка перевозки логистика стройка кран аренда
недвижимость нотариус адвокат парикмахерская бассейн спортзал детсад университет медсестра врач регистратура рентген
лаборатория касса качество разработка профсоюз ассоциация фонд церковь посольство суд министерство сотрудник диспетчер
диспетчерская проходная вахтер
"""
_OTHERS: Final = """
recepció iroda raktár műhely gyár konyha étkező bejárat tárgyaló terem nyomtató szerver ügyelet portás takarítás
karbantartás sofőr futár ügyfél vendég gyakornok csapat csoport szolgálat könyvelés adminisztráció igazgatóság titkárság
értékesítés beszerzés termelés önkormányzat iskola kórház gyógyszertár patika pékség étterem biztosító cég ismeretlen
tartalék teszt rendőrség tűzoltóság kft zrt resepsiyon ofis depo atölye fabrika mutfak yemekhane giriş çıkış asansör
toplantı salonu odası yazıcı sunucu nöbetçi acil güvenlik kapıcı danışma temizlik şoför kurye tedarikçi müşteri
ziyaretçi misafir stajyer ekip takım grup ailesi muhasebe yönetim müdürlük sekreterlik satış satınalma üretim şube
belediye okul hastane eczane lokanta sigorta şirket tesisatçı elektrikçi bilinmeyen yedek mağaza itfaiye vastuvõtt ladu
töökoda valve turva koristaja hooldus külaline meeskond raamatupidamine müük haigla apteek pank reģistratūra birojs
noliktava darbnīca virtuve apsardze apkope klients grāmatvedība slimnīca aptieka biuras sandėlis dirbtuvė virtuvė
apsauga klientas buhalterija ligoninė vaistinė mokykla υποδοχή ρεσεψιόν γραφείο αποθήκη εργοστάσιο κουζίνα αίθουσα
εκτυπωτής τηλέφωνο φύλακας ασφάλεια καθαρισμός συντήρηση οδηγός πελάτης επισκέπτης ομάδα οικογένεια λογιστήριο διοίκηση
γραμματεία πωλήσεις σχολείο νοσοκομείο κλινική φαρμακείο εστιατόριο τράπεζα εταιρεία κατάστημα αστυνομία szállítás
logisztika építkezés bérlés ingatlan ügyvéd fodrász uszoda óvoda egyetem nővér orvos fogorvos röntgen labor pénztár
minőség fejlesztés szakszervezet egyesület alapítvány plébánia templom nagykövetség bíróság minisztérium új nakliyat
lojistik şantiye vinç kiralama emlak noter avukat kuaför havuz kreş üniversite hemşire dişçi laboratuvar vezne kalite
sendika dernek vakıf elçilik mahkeme bakanlık personel kargo
"""
# The accounts that systems make for themselves, and what forms have in the row that shows how to fill them in.
# What lists of staff write in place of a name if a job is vacant.
_VACANCIES: Final = """
vacancies unfilled vakanz vacature vacatures onbezet vaga vagas vakans ubesat ubesatt otillsatt avoin avoinna
täyttämättä wakat wakaty wakujące nieobsadzone nieobsadzony neobsazeno neobsazené neobsadené betöltetlen üres neocupat
upražnjeno nezasedeno вакансия вакантно вакансія вакантна свободно κενή münhal täitmata vakance laisva scoperto pourvoir
"""
_OF_SYSTEMS_AND_FORMS: Final = """
krbtgt msol defaultaccount wdagutilityaccount healthmailbox azureadssoacc aadconnect adsync iusr sshd daemon nobody
firstname lastname surname forename givenname yourname vorname nachname prénom nombre apellido apellidos nome cognome
sobrenome voornaam achternaam förnamn efternamn fornavn etternavn efternavn etunimi sukunimi imię nazwisko jméno
příjmení priezvisko keresztnév vezetéknév prenume soyad prezime фамилия beispiel exemple ejemplo esempio voorbeeld
exempel eksempel esimerkki przykład příklad példa örnek sample
"""
# Parts of longer words, mostly German and Dutch ones: Besprechungsraum, Bauamt, vergaderzaal.
_COMPOUND: Final = re.compile(
    ".{3,}(?:raum|zimmer|saal|buero|buro|halle|handy|telefon|gerat|geraet|drucker|[sn]stelle|dienst|amt|zentrum|center"
    "|anlage|technik|gmbh|room|desk|zaal|ruimte|lokale|huone|betrieb|schicht|leitung|bereich|wagen|[tk]phone)"
)
_PART_CHARACTERS_MIN: Final = 8  # longer words are found within others, as in Werkstattleiter
_INITIALS_MAX: Final = 3
# Many of these are last names, too. At the beginning of a full name they hardly are.
_BEGINNING: Final = """
samtals string varchar nvarchar integer kokku eof end ende
sales sala salle guardia guest company kita werk hr front rear main upper lower central oben unten links rechts hinten
vorne bar car driver post royal water plant pool fleet bank zoll auto casa chor new old red blue neu neue neuer neues
alte alter nouveau nuovo nuevo novo nowy nový novi yeni x it edv sap vip tba tbc tbd pending requested folgt beantragt
ausstehend offen volgt aangevraagd pendiente pendente
"""
_PLACEHOLDERS: Final = frozenset(("john doe", "jane doe"))
_SAMPLES: Final = frozenset(("jan kowalski", "mario rossi", "jan novak"))  # these are real people's names, too
_BETWEEN_PEOPLE: Final = frozenset(("u.", "und", "and", "et", "y", "e", "i", "en", "og", "och"))
_WORD: Final = re.compile(r"[^\W\d_]+")
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ø": "oe", "å": "aa", "ß": "ss", "ł": "l"})
_MARKS: Final = re.compile("[\u0300-\u036f]")


def _plain(text: str) -> str:
    """In small letters without accents."""
    return _MARKS.sub("", normalize("NFKD", text.casefold()))


_TEXTS: Final = (_ENGLISH, _GERMAN, _FRENCH, _SPANISH_AND_PORTUGUESE, _ITALIAN_AND_ROMANIAN, _DUTCH_AND_NORDIC, _SLAVIC)
_WORDS: Final = frozenset(
    form
    for text in (*_TEXTS, _OTHERS, _VACANCIES, _OF_SYSTEMS_AND_FORMS)
    for word in text.split()
    for form in (_plain(word), _plain(word.translate(_UMLAUTS)))
)
_FIRST: Final = frozenset(map(_plain, _BEGINNING.split()))
_PARTS: Final = frozenset(word for word in _WORDS if len(word) >= _PART_CHARACTERS_MIN)


def is_no_person(name: str, *, is_whole: bool) -> bool:
    """Whether a word in a name says so. Computers' accounts in Active Directory end with a $.

    `is_whole`: it is not only the last name or the first one.
    """
    words = _WORD.findall(plain := _plain(name.partition("@")[0].rpartition("\\")[2]))
    if name.endswith("$"):
        return True
    if len(words) == 1 and len(words[0]) <= _INITIALS_MAX:
        return is_whole and plain in _FIRST  # others may be somebody's initials
    return (
        any(map(_is_of_others, words))
        or (is_whole and "," not in name and (plain in _FIRST or (" " in name and not _FIRST.isdisjoint(words[:1]))))
        or " ".join(words) in _PLACEHOLDERS
        or plain in _SAMPLES
        or (is_whole and not _BETWEEN_PEOPLE.isdisjoint(name.split()[1:-1]))
    )


@lru_cache(maxsize=1_000)
def _is_of_others(word: str) -> bool:
    if word in _WORDS or _COMPOUND.fullmatch(word):
        return True
    ends = range(_PART_CHARACTERS_MIN, len(word))
    return any(word[:end] in _PARTS or word[-end:] in _PARTS for end in ends)
