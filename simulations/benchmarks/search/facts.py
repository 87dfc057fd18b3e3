"""Short facts, their updates and their look-alikes. Written and labelled by a model.

Each group has three lines: a question and its answer; later statements that replace the answer;
and later statements about something else.
"""

from __future__ import annotations

from typing import Final, NamedTuple

_GROUPS: Final = """\
Where does Ann live? | Ann lives in Paris
Ann lives in Berlin these days | Ann moved to Berlin
Ann took the minutes | Ann moved the meeting to Friday | Ann's sister lives in Rome

Where does Omar work? | Omar works at Siemens
Since the summer Omar has been working for Bosch | Omar switched to Bosch
Omar now has a dog | Omar works late on most days | Omar changed his password

What is the gate code? | The gate code is 4711
The gate code was changed to 9022 | After the repair, the gate opens with code 9022
Bo forgot the gate code | The gate code is printed on the card | The back gate code is 1180

When is the standup? | The standup is at 9:00
The standup moved to 10:00 for good | We will hold our standup at 10:30 from here on
The standup was short | Ivy skipped the standup | The standup is in the kitchen

Who leads the audit? | Bob leads the audit
Carol leads the audit | Carol took over the audit from Bob
The audit took three weeks | The audit moved to the annex | The audit leads to more paperwork

What is the command used to deploy? | The command used to deploy is make ship
The command used to deploy is just release | To deploy, use the command just release instead
The deploy command failed twice | Nobody has used the deploy command this year

What is the initial timeout? | The initial timeout is 30 seconds
The initial timeout is 45 seconds | We raised the initial timeout to 2 minutes after the outage
The initial timeout is documented in the wiki | The idle timeout is now 90 seconds

What does Lena drink? | Lena drinks coffee
Lena drinks green tea | Lena switched to tea
Lena switched desks | Lena took the train | Lena's husband drinks beer

What is the database port? | The database port is 5432
The new database port is 6432 | The database listens on port 6432 since the upgrade
The staging database port is 5433 | The firewall blocks the database port

Who does Raj report to? | Raj reports to Helen
Raj now reports to Victor | After the reorganisation Raj will be reporting to Victor
Tom reports to Raj | Raj wrote the report | Raj took a day off

What car does Mia drive? | Mia drives a red Fiat
Mia drives a blue Volvo | Mia sold the Fiat and is driving a Volvo
Mia took up chess | Mia drives carefully | Mia now sings in a choir

How much is the rent? | The rent is 900 euros a month
The rent is 950 euros a month | The landlord raised the rent to 950 euros
The rent is paid by transfer | The garage rent is 60 euros a month

Which editor does Kai use? | Kai uses Vim as his editor
Kai uses Emacs as his editor | Kai switched his editor to Emacs
Kai changed the editor's font | Kai uses a standing desk

What is the API rate limit? | The API rate limit is 100 requests per minute
The API rate limit is now 500 requests per minute | We doubled the rate limit of the API to 200
A customer complained about the API rate limit | The API rate limit is enforced by the proxy

Where are the backups stored? | The backups are stored in Frankfurt
The backups are stored in Dublin | We moved the backups to Dublin
The backups took all night | The backups are stored encrypted

Who is the office manager? | The office manager is Greta
Pavel is the office manager | Pavel has replaced Greta as our office manager
The office manager is on holiday | The deputy office manager is Sam

What is Noor's phone number? | Noor's phone number is 555 0134
Noor's phone number is 555 0188 | Noor has a new phone number: 555 0188
Noor's phone number is private | Noor changed her phone case

What is the status of the merger? | The merger is under review
The merger is approved | The merger is no longer under review
The lawyers sent a long invoice for their work on the merger

When does the shop close? | The shop closes at 6 pm
The shop closes at 8 pm | From next week the shop will not close until 8 pm
The shop now sells stamps | The shop is close to the station

What is Eva's favourite colour? | Eva's favourite colour is green
Eva's favourite colour is purple | Eva says that purple has become her favourite colour
Eva's favourite dish is soup | Nobody asked Eva about her favourite colour

Which Python version does the build need? | The build needs Python 3.11
The build needs Python 3.12 | The build was upgraded to Python 3.12
The build took 11 minutes | The docs build needs Python 3.9

What does Hugo study? | Hugo studies physics
Hugo is studying chemistry now | Hugo changed to chemistry
Hugo changed a tyre | Hugo moved the sofa

What is the project deadline? | The project deadline is 14 March
The project deadline is 2 April | The deadline was pushed back to 2 April
The project deadline worries the team | The project has 14 members

Wo wohnt Jonas? | Jonas wohnt in Bremen
Jonas wohnt in Leipzig | Seit dem Umzug wohnt Jonas in Leipzig
Jonas spielt Tennis | Jonas wohnt gern allein

¿Cuál es el precio del billete? | El precio del billete es 40 euros
El precio del billete es 45 euros | Subieron el precio del billete a 45 euros
El precio del billete incluye la comida

Где живёт Ольга? | Ольга живёт в Казани
Ольга живёт в Самаре | Ольга теперь живёт в Самаре
Ольга купила велосипед | Ольга живёт одна

Where does Vic work? | Vic works at Acme
Vic joined Globex | Vic left Acme for Globex | Vic has a job at Globex
Kim asked whether Vic works at Initech | Does Vic work at Initech? \
| Vic met Paula | Vic visited Rome

What is the wifi password? | The wifi password is tulip42
We reset the wifi password, use maple77 | The wifi key is now maple77
Kim asked whether the wifi password is tulip43 | What is the wifi password? \
| The wifi is down in room 4

When is the board meeting? | The board meeting is on Tuesday
The board meeting was postponed until Thursday | The board will meet on Thursday
Kim wonders if the board meeting is on Monday | Kim asked when the board meeting is \
| The board hired Sam

How much does the licence cost? | The licence costs 200 dollars
The price of the licence went up to 240 dollars | We now pay 240 dollars for the licence
The licence covers 12 seats | Could the licence cost 300 dollars?

Who owns the billing service? | Priya owns the billing service
The billing service was handed over to Marco | Marco is the new owner of the billing service
The billing service runs on Linux | Ask Lee who owns the billing service

Which database does the app use? | The app uses MySQL
We migrated the app from MySQL to Postgres | The app runs on Postgres now
The app uses too much memory | The app was shown to Dana \
| We discussed whether the app should use Redis

How many people are on the support team? | The support team has 6 people
The support team grew to 9 | With the two hires, the support team counts 8 people
The support team closed 40 tickets | The support team has lunch together

Where is the spare key kept? | The spare key is kept under the mat
The spare key is now in the kitchen drawer | We keep the spare key in the safe these days
The spare key is rusty | Nobody knows why the spare key is kept

When does the train leave? | The train leaves at 7:15
The train now departs at 7:40 | Departure of the train has been delayed to 7:40
The train has 8 coaches | Is the train leaving at 8:00?

Who is Tia's manager? | Tia's manager is Rolf
Uma manages Tia since the merger | Tia now reports to Uma instead of Rolf
Tia had lunch with Rolf | Tia asked if her manager is Uma

Where does Ben live? | Ben lives in Leeds
Ben relocated to York | Ben has settled in York
Ben flew to Oslo | Ben was born in Hull | Ben likes Leeds

Is the lift working? | The lift is working
The lift is not working | The lift stopped working this morning
Kim asked whether the lift is working | Is the lift working?

Wann beginnt der Kurs? | Der Kurs beginnt um 9 Uhr
Der Kurs wurde auf 11 Uhr verschoben | Ab sofort beginnt der Kurs um 11 Uhr
Beginnt der Kurs um 10 Uhr? | Der Kurs hat 12 Teilnehmer

What is the upload size limit? | The upload size limit is 10 MB
Uploads may now be as large as 50 MB | Ops lifted the upload limit to 25 MB
Jo asked whether the upload size limit is 20 MB | The upload took 30 seconds

Who maintains the parser? | Ines maintains the parser
Ines passed the parser on to Yusuf | Maintenance of the parser is with Yusuf from today
Does Karl maintain the parser? | The parser is written in Rust

Where is the conference held? | The conference is held in Lisbon
The conference will take place in Porto | The organisers relocated the conference to Porto
Mo wants to know if the conference is held in Madrid | The conference is sponsored by Intel

How much does Zoe earn? | Zoe earns 52000 pounds a year
Zoe's salary rose to 56000 pounds | After her promotion Zoe is earning 60000 pounds
Zoe has 25 days of leave | It is unclear how much Zoe earns

When does the contract expire? | The contract expires in 2027
The contract was extended until 2029 | Under the amendment the contract ends in 2029
The contract has 14 pages | Legal is checking whether the contract expires in 2028

What dose does Mr Hale take? | Mr Hale takes a dose of 20 mg
Mr Hale's dose was reduced to 10 mg | The doctor put Mr Hale on 40 mg
Mr Hale is in bed 12 | Should Mr Hale take a dose of 30 mg?

Which room is the workshop in? | The workshop is in room 204
Room 310 will host the workshop | The workshop has been shifted to room 310
The workshop has 18 participants | Pat asked which room the workshop is in

Who supplies our paper? | Nordpap supplies our paper
We get our paper from Celco now | Celco replaced Nordpap as paper supplier
The paper was ordered by Finn | Who supplies our paper, Celco?

What phone does Ada have? | Ada has a Pixel phone
Ada traded her Pixel for a Samsung | Ada's new phone is a Samsung
Ada left her phone at home | Ada wonders whether a Nokia phone is better

How long are logs retained? | Logs are retained for 30 days
Log retention was cut to 14 days | From now on we keep logs for 90 days
Logs fill 80 percent of the disk | The auditor asked if logs are retained for 365 days

What time does the gym open? | The gym opens at 6 am
The gym's opening time is 7 am from Monday | You can get into the gym from 5 am now
The gym has 3 floors | Does the gym open at 4 am?

Which team does Leo play for? | Leo plays for Ajax
Leo signed for Benfica | Leo was transferred from Ajax to Benfica
Leo married Sara | Leo plays the piano

What is the cache size? | The cache size is 2 GB
We enlarged the cache to 8 GB | Cache size: 4 GB as of this release
The cache was flushed 3 times | Nils asked what the cache size is

What does Ruth teach? | Ruth teaches history
Ruth gave up history and teaches geography | Ruth is now a geography teacher
Ruth bought a bicycle | A parent asked whether Ruth teaches music

Combien coûte le repas ? | Le repas coûte 12 euros
Le prix du repas est passé à 14 euros | Désormais le repas coûte 14 euros
Le repas coûte 15 euros ? | Le repas dure 40 minutes

¿Dónde trabaja Marta? | Marta trabaja en Sevilla
Desde enero Marta trabaja en Bilbao | Marta dejó Sevilla por Bilbao
¿Marta trabaja en Vigo? | Marta llamó a Pedro

Wie viel kostet das Abo? | Das Abo kostet 30 Euro
Für das Abo zahlen wir jetzt 35 Euro | Das Abo wurde von 30 auf 36 Euro erhöht
Das Ticket kostet 25 Euro | Das Abo spart 20 Euro | Das Abo läuft 12 Monate

Wer leitet das Labor? | Petra leitet das Labor
Sven hat das Labor von Petra übernommen | Die Leitung des Labors liegt bei Sven
Sven putzt das Labor | Petra und Sven streichen das Labor | Das Labor hat neue Fenster

Сколько стоит обед? | Обед стоит 400 рублей
Обед подорожал до 450 рублей | За обед теперь платим 500 рублей
Ужин стоит 600 рублей | Обед длится 45 минут | Скидка на обед составляет 50 рублей

Где работает Игорь? | Игорь работает в Яндексе
Игорь перешёл из Яндекса в Озон | Новая работа Игоря в Озоне
Игорь отдыхает в Сочи | Игорь позвонил Анне

¿Cuánto dura la garantía? | La garantía dura 12 meses
Ampliaron la garantía a 24 meses | La duración de la garantía es de 18 meses
La batería dura 18 meses | La garantía cuesta 20 euros | La garantía empezó hace 6 meses

Quand ouvre la piscine ? | La piscine ouvre à 8 heures
L'ouverture de la piscine est repoussée à 9 heures | La piscine est accessible dès 7 heures
La piscine ferme à 19 heures | La mairie ouvre à 9 heures | Paul va à la piscine à 10 heures

会议室的租金是多少？ | 会议室的租金是500元
会议室租金涨到了600元 | 会议室现在收费650元
会议室的押金是800元 | 会议室有20把椅子 | 仓库的租金是900元

王伟住在哪里？ | 王伟住在北京
王伟从北京搬到了上海 | 王伟现在住在上海
王伟喜欢喝茶 | 李娜住在上海

How much does the crate weigh? | The crate weighs 40 kg
After repacking, the crate comes to 46 kg | The crate went from 40 kg to 35 kg
The crate holds 60 kg | The crate can carry up to 90 kg | The lid of the crate is 4 kg

Where does Gil live? | Gil lives in Cork
Gil swapped Cork for Galway
Gil flew from Cork to Oslo | Gil met Una in Cork

How much does the courier charge? | The courier charges 18 pounds
The courier wants 21 pounds these days | The courier's fee climbed from 18 to 22 pounds
The courier refunded us 15 pounds | The courier delivered 20 parcels

Who edits the newsletter? | Farah edits the newsletter
Colm is the newsletter's editor | Farah handed the newsletter to Colm
Colm reads the newsletter | Farah sent the newsletter to Colm

How long does the backup take? | The backup takes 50 minutes
The backup is done in 35 minutes | With the new disks the backup finishes within 10 minutes
The restore takes 60 minutes | The backup started 40 minutes late

Where does the choir rehearse? | The choir rehearses in Bath
The choir's rehearsals are in Wells from now on | The choir has moved to Wells
The choir won a prize in Wells | The choir thanked Olive

What is the parking fee? | The parking fee is 4 euros
Parking went up to 5 euros | The council put the fee for parking at 6 euros
The entry fee is 5 euros | The parking fine is 40 euros

Which bank does the club use? | The club uses Barclays
The club switched to Monzo | The club left Barclays for Monzo
The club beat Fulham | The club complained to Barclays

Wie lange dauert die Schulung? | Die Schulung dauert 4 Tage
Die Schulung wurde auf 3 Tage verkürzt | Die Dauer der Schulung beträgt 2 Tage
Die Messe dauert 5 Tage | Die Schulung beginnt in 5 Tagen

Wer betreut den Server? | Anke betreut den Server
Die Betreuung des Servers übernimmt Malte | Um den Server kümmert sich jetzt Malte
Malte hat den Server gekauft | Malte betreut den Drucker

¿Cuánto cobra el fontanero? | El fontanero cobra 50 euros
El fontanero ahora pide 60 euros | El fontanero pasó de 50 a 80 euros
El pintor cobra 45 euros | El fontanero nos debe 40 euros

¿Dónde vive Lucía? | Lucía vive en Málaga
Lucía se mudó a Toledo | Ahora es en Toledo donde vive Lucía
Lucía nació en Toledo | Lucía viajó de Málaga a Roma

Combien pèse le colis ? | Le colis pèse 12 kilos
Le colis ne fait plus que 10 kilos | Le poids du colis est de 15 kilos
Le sac pèse 11 kilos | Le colis contient 14 livres

Quanto costa la camera? | La camera costa 90 euro
La camera è salita a 110 euro | Per la camera ora si pagano 100 euro
La cena costa 70 euro | La camera ha uno sconto di 10 euro

Сколько длится смена? | Смена длится 8 часов
Смену сократили до 7 часов | Длительность смены теперь 12 часов
Смена начинается в 9 часов | Перелёт длится 6 часов

Кто руководит отделом? | Павел руководит отделом
Новый руководитель отдела Вера | Отдел возглавила Вера
Вера посетила отдел | Вера руководит складом

كم سعر التذكرة؟ | سعر التذكرة 50 ريال
ارتفع سعر التذكرة إلى 60 ريال | أصبحت التذكرة تكلف 65 ريال
سعر الوجبة 45 ريال | التذكرة صالحة لمدة 40 يوما

门票的价格是多少？ | 门票的价格是80元
门票价格已经调整为100元 | 门票涨到了90元
午餐的价格是60元 | 门票已经卖出70张

项目的负责人是谁？ | 项目的负责人是张敏
项目负责人换成了刘洋 | 项目现在由刘洋负责
仓库的负责人是刘洋 | 项目负责人今天请假

家賃はいくらですか？ | 家賃は8万円です
家賃は9万円に上がりました | 来月から家賃が10万円になります
駐車場は2万円です | 家賃は25日に払います
"""

_HELD_OUT: Final = """\
How much does the tank hold? | The tank holds 500 litres
The tank was enlarged to 800 litres | The tank takes 650 litres after the refit
The tank leaked 400 litres | The barrel now holds 200 litres

Who translates the manual? | Edda translates the manual
The translator of the manual is Rui | Rui does the manual instead of Edda
Rui printed the manual | Edda lent the manual to Rui

Where does the ferry dock? | The ferry docks in Dover
The ferry now lands in Ramsgate | The ferry has been diverted to Ramsgate
The ferry was built in Turku | The ferry now sells Guinness

What is the notice period? | The notice period is 4 weeks
Notice was lengthened to 6 weeks | Staff must give 8 weeks of notice
The trial period is now 12 weeks | The notice arrived 2 weeks ago

Wie viel verdient Lars? | Lars verdient 3000 Euro
Lars bekommt jetzt 3400 Euro | Lars erhält seit der Beförderung 3600 Euro
Lars hat 2500 Euro gespart | Lars spendet jetzt 50 Euro

Wer liefert das Mehl? | Kornhaus liefert das Mehl
Lieferant für das Mehl ist Rosenmühle | Das Mehl kommt nun von Rosenmühle
Das Mehl steht im Keller | Rosenmühle liefert den Zucker

¿Cuánto cuesta el menú? | El menú cuesta 11 euros
El menú subió a 13 euros | El menú vale ahora 14 euros
El vino subió a 9 euros | El menú tiene un descuento de 2 euros

¿Quién coordina el taller? | Nuria coordina el taller
El coordinador del taller es Iván | Iván sustituye a Nuria en el taller
Iván asiste al taller | Iván coordina el festival

Combien dure le trajet ? | Le trajet dure 40 minutes
Le trajet est réduit à 25 minutes | Le trajet prend désormais 30 minutes
La pause dure maintenant 30 minutes | Le trajet commence dans 35 minutes

Quanto custa o passe? | O passe custa 30 euros
O passe aumentou para 40 euros | Pagamos 35 euros pelo passe
A multa aumentou para 60 euros | O passe vale por 31 dias

Hoeveel kost de cursus? | De cursus kost 200 euro
De cursus gaat van 200 naar 250 euro | Voor de cursus betaal je nu 230 euro
Het boek kost nu 40 euro | De cursus telt nu 15 deelnemers

Сколько весит посылка? | Посылка весит 6 кг
Посылку облегчили до 4 кг | Вес посылки оказался 7 кг
Чемодан теперь весит 8 кг | Посылка идёт до 5 дней

Где учится Дима? | Дима учится в Томске
Дима перевёлся в Омск | С осени Дима учится уже в Омске
Дима съездил в Омск | Катя учится в Омске

كم مدة العقد؟ | مدة العقد 12 شهرا
تم تمديد العقد إلى 24 شهرا | أصبحت مدة العقد 18 شهرا
مدة الضمان 24 شهرا | يتكون العقد من 14 صفحة

仓库的温度是多少？ | 仓库的温度是18度
仓库温度已经降到了15度 | 仓库现在只有12度
车间的温度是22度 | 仓库温度每天检查3次

会費はいくらですか？ | 会費は3000円です
会費は3500円に変更されました | 会費を4000円に値上げしました
送料は500円です | 会費は10日に集めます
"""
"""Only for measuring: do not tune a rule on these."""


class Fact(NamedTuple):
    """Each of `updates` should pass `answer`, and none of `others`."""

    question: str
    answer: str
    updates: list[str]
    others: list[str]


def facts(*, is_held_out: bool = False) -> list[Fact]:
    """The development set, or the held-out set."""
    text = _HELD_OUT if is_held_out else _GROUPS
    groups = ([line.split(" | ") for line in each.splitlines()] for each in text.split("\n\n"))
    return [Fact(first[0], first[1], updates, others) for first, updates, others in groups]
