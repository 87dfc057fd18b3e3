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

Where does Marek work? | Marek works at Nokia
Marek accepted a position at Intel | Marek has been hired by Skoda \
| Marek quit Nokia and is with Volvo now
Marek bought a Sony camera | Marek had an interview at Intel | Marek's wife works at Tesco

What is the retry limit? | The retry limit is 3
Retries are now capped at 5 | I bumped the retry limit to 8 | We allow 6 retries since the incident
The retry succeeded after 2 attempts | The memory limit is 512 \
| The retry limit is set in config.yaml

Which CI system do we use? | We use Jenkins as our CI system
CI has been migrated to GitHub Actions | We replaced Jenkins with Buildkite for CI \
| Our CI is now on CircleCI
CI was red on Friday | We use Jira as our ticket system | The CI system is slow

Who is responsible for payroll? | Gwen is responsible for payroll
Payroll is handled by Idris now | Idris took on payroll after Gwen left \
| Responsibility for payroll passed to Idris
Idris complained about payroll | Idris is responsible for hiring | Payroll is due on Friday

When is the dentist appointment? | The dentist appointment is on Monday at 3pm
The dentist rescheduled to Wednesday at 11am | My dentist appointment got moved to Friday
The dentist appointment costs 80 euros | The vet appointment is on Tuesday at 4pm

What is the user's timezone? | The user's timezone is CET
The user moved and is in the PST timezone now | User said their timezone is EST
The server's timezone is UTC | The user asked about timezone support

How many replicas does the cache have? | The cache has 3 replicas
We scaled the cache to 5 replicas | The cache is running with 2 replicas now \
| Replica count of the cache: 6
The queue has 4 replicas | The cache has 16 shards | The cache lost 200 keys

What is the discount for students? | Students get a 10% discount
The student discount was increased to 15% | Students now get 20% off
Seniors get a 25% discount | Students make up 40% of visitors

Where is the printer? | The printer is in the hallway
The printer was moved to the copy room | We put the printer next to the kitchen
The printer is out of toner | The scanner is in the basement

Which model does the chatbot use? | The chatbot uses Llama
The chatbot is powered by Mistral now | We switched the chatbot over to Gemma \
| The chatbot's model is Qwen since Tuesday
The chatbot was tested by Olga | The chatbot now speaks French | The summariser uses Mistral

Who is Lily's doctor? | Lily's doctor is Dr Patel
Lily now sees Dr Kim | Lily changed doctors and goes to Dr Weiss
Lily's teacher is Mr Ross | Lily's doctor recommended Pilates | Lily met Dr Kim at a party

What is the delivery address? | The delivery address is 12 Oak Street
Please deliver to 8 Pine Road from now on | The address for deliveries changed to 90 King Street
The billing address is 5 Elm Street | The delivery weighed 12 kilos

What version of Postgres runs in production? | Production runs Postgres 14
Production was upgraded to Postgres 16 | We are on Postgres 15 in production as of today
Staging runs Postgres 16 | Production runs Redis 7 | Postgres crashed 2 times in production

How much does Ivo weigh? | Ivo weighs 82 kg
Ivo is down to 78 kg | Ivo's weight is 80 kg | Ivo weighed in at 79 kg this morning
Ivo lifts 100 kg | Ivo lost his 20 kg suitcase

What is the office dress code? | The office dress code is formal
The dress code in the office has been relaxed to casual \
| Office dress code: smart casual, effective today
The office door code is 1234 | Nobody likes the office dress code

When does the flight depart? | The flight departs at 14:20
The flight is delayed until 16:05 | New departure time of the flight: 15:10 \
| The flight now leaves at 13:50
The flight lands at 18:40 | The flight boards at gate 22 | The bus departs at 12:00

Which gym does Rosa go to? | Rosa goes to FitZone gym
Rosa cancelled FitZone and signed up at PureGym | Rosa's gym is Basic-Fit now
Rosa goes to Lidl on Fridays | Rosa saw Max at the gym

What is the interest rate on the loan? | The interest rate on the loan is 4.5%
The bank lowered the loan's rate to 3.9% | We refinanced the loan at 3.2% interest
The interest rate on savings is 2% | We have repaid 30% of the loan

Who chairs the committee? | Alan chairs the committee
Bea was elected chair of the committee | The committee is now headed by Bea \
| Bea replaces Alan on the committee
Bea joined the committee | The committee thanked Bea | Alan presented Bea to the committee

Where are the logs shipped? | The logs are shipped to Splunk
Logs go to Loki now | We started sending the logs to Datadog instead
The metrics are shipped to Prometheus | The logs were checked by Nina

What is Kofi's job title? | Kofi's job title is analyst
Kofi was promoted to senior analyst | Kofi's title changed to team lead
Kofi likes his job | Kofi's book title is Rivers

How long is the trial? | The trial lasts 14 days
We extended the trial to 30 days | Customers get a 7 day trial from now on
The trial started 3 days ago | The trial has 120 users

Is the bridge open? | The bridge is open
The bridge is closed | The bridge has been shut for repairs
The bridge is 200 metres long | The tunnel is closed

What does Finn play? | Finn plays the violin
Finn gave up the violin for the cello | Finn plays drums now
Finn watched a play | Finn cleaned the violin

What is the minimum order? | The minimum order is 100 units
Suppliers now require orders of at least 250 units | The minimum order dropped to 50 units
The last order was 300 units | The maximum order is 5000 units

Who is the contact at Brightco? | Our contact at Brightco is Sue Lane
Talk to Raj Mehta at Brightco from now on, Sue Lane has left \
| Brightco assigned us Ed Fox as contact
Our contact at Dimco is Al Wu | Brightco acquired Lumen

Wann öffnet die Praxis? | Die Praxis öffnet um 8 Uhr
Die Praxis macht künftig um 9 Uhr auf | Die Öffnung der Praxis wurde auf 7 Uhr vorverlegt
Die Praxis schließt um 18 Uhr | Die Apotheke öffnet um 9 Uhr

Wo wohnt Uwe? | Uwe wohnt in Kiel
Uwe ist nach Bonn gezogen | Uwe lebt jetzt in Ulm
Uwe war in Rom im Urlaub | Uwes Tochter wohnt in Trier

¿Dónde está la oficina? | La oficina está en Madrid
La oficina se trasladó a Getafe | Hemos mudado la oficina a Alcalá
La oficina compró sillas en Ikea | El almacén está en Toledo

Qui gère le budget ? | Luc gère le budget
Anne reprend la gestion du budget | Le budget est désormais confié à Anne
Anne a lu le budget | Anne gère le stock

Quel est le tarif horaire ? | Le tarif horaire est de 60 euros
Le tarif horaire passe à 70 euros | Nous facturons maintenant 75 euros de tarif
Le tarif journalier est de 400 euros | Le tarif horaire figure à la page 3

Onde mora o Tiago? | O Tiago mora em Braga
O Tiago mudou-se para Faro | O Tiago agora vive em Évora
O Tiago nasceu em Beja | A Rita mora em Faro

Где живёт Антон? | Антон живёт в Туле
Антон переехал в Пермь | Антон теперь обитает в Твери
Антон родился в Уфе | Брат Антона живёт в Сочи

Когда начинается урок? | Урок начинается в 9 часов
Урок перенесли на 11 часов | Начало урока теперь в 10 часов
Урок заканчивается в 12 часов | Обед начинается в 13 часов

Kira ne kadar? | Kira 9000 lira
Kira 12000 liraya çıktı | Artık kira için 11000 lira ödüyoruz
Depozito 18000 lira | Kira ayın 5'inde ödenir

李明在哪里工作？ | 李明在华为工作
李明跳槽到了腾讯工作 | 李明现在在小米上班
李明在北京旅游 | 王芳在腾讯工作

Which theme does the user prefer? \
| The user prefers the dark theme in the editor because of eye strain
The user now prefers the light theme \
| The user switched to a solarized theme after getting a new monitor \
| These days the user prefers the high contrast theme
The user reported a bug in the theme picker | The user prefers short answers without emoji

Where does Hanna live? | Hanna lives in a small flat in Oslo with her two cats
Hanna moved to Bergen last month to be closer to her parents \
| Hanna lives in a house in Tromso with her partner | Hanna is now based in Lund
Hanna spent the weekend in Bergen with friends | Hanna lives for her music \
| Hanna now volunteers at the library

What is the request timeout of the gateway? \
| The request timeout of the gateway is set to 30 seconds in the production config
After the incident we increased the gateway request timeout to 60 seconds \
| The gateway now times out requests after 45 seconds \
| The request timeout of the gateway is 10 seconds
The gateway served 4000 requests yesterday | The request timeout of the worker is 90 seconds \
| The gateway request timeout caused an alert

Who is on call this week? | Dmitri is on call this week according to the rota
Alice is on call this week because Dmitri is ill | Alice has taken over on call from Dmitri
Alice had a call with Dmitri | Dmitri complained about being on call

What is the marketing budget? | The marketing budget for the launch was approved at 50000 euros
Finance cut the marketing budget to 35000 euros \
| The marketing budget stands at 60000 euros after the review | Marketing gets 70000 euros now
Marketing has spent 12000 euros so far | The travel budget is 20000 euros \
| The marketing budget is managed by Paolo

When is the release? | The release is planned for 12 June
The release slipped to 26 June | We postponed the release until 3 July \
| The new release date is 19 June
The release contains 14 fixes | The release notes are written by Sam \
| The release was discussed on 2 May

What is Tom allergic to? | Tom is allergic to peanuts
Tom is no longer allergic to peanuts | It turned out that Tom is allergic to shellfish, not peanuts
Tom bought peanuts for the party | Tom's son is allergic to milk | Tom is married to Jill

Which cloud provider hosts the website? | The website is hosted on AWS
We moved the website from AWS to Hetzner | The website is hosted on Azure \
| Hosting of the website is now with Netlify
The website was redesigned by Pixelworks | The wiki is hosted on Azure \
| The website now supports Spanish

What is the status of ticket 4411? | Ticket 4411 is open and waiting for the customer
Ticket 4411 is closed | Ticket 4411 has been resolved | The status of ticket 4411 changed to blocked
Ticket 4412 is closed | Ticket 4411 was mentioned in the newsletter

What is Mina's email address? | Mina's email address is mina@old.org
Mina's new email is mina@fresh.com | Mina changed her email address to m.k@post.net
Mina's home address is 4 Hill Road | Mina sent an email to the landlord

How often does the job run? | The job runs every 15 minutes
The job runs every 5 minutes | We changed the job to run hourly \
| The job is now scheduled every 30 minutes
The job failed 3 times | The job runs as root | The job needs 2 cores

Who is the CEO of Verta? | The CEO of Verta is Jan Novak
Verta appointed Lisa Ray as CEO | Lisa Ray succeeded Jan Novak at Verta \
| Verta's new CEO is Omar Aziz
The CFO of Verta is Lisa Ray | The CEO of Verta visited Japan | Verta opened an office in Riga

What is the thermostat set to? | The thermostat is set to 21 degrees
I turned the thermostat down to 19 degrees | Thermostat: 22 degrees
The thermostat needs 2 batteries | The oven is set to 180 degrees

Which package manager does the project use? | The project uses npm as its package manager
The project switched from npm to pnpm | The project uses yarn as its package manager \
| We replaced npm with bun in the project
The project manager is on leave | The project uses jest for tests

Where is the car parked? | The car is parked on level 2
The car is parked on level 5 | I moved the car to level 3 | The car is now on level 4
The car has 4 doors | The van is parked on level 1 | The car needs new tyres

What does Priya eat? | Priya eats only vegetarian food
Priya now eats fish as well | Priya has started eating meat again
Priya cooked for her neighbours | Priya's dog eats kibble

Is the API deprecated? | The API is not deprecated
The API is deprecated | The API was deprecated in the last release
The API is documented | The SDK is deprecated

Who approves expenses? | Expenses are approved by Karen in the finance team
Expenses are approved by Miguel | From March Miguel approves all expenses \
| Approval of expenses has moved to Miguel
Miguel submitted his expenses | Holidays are approved by Miguel

How many seats does the hall have? | The hall has 200 seats
After the renovation the hall seats 260 | The hall was expanded to 300 seats
The hall has 4 exits | We sold 150 seats | The hall was built in 1970

What is the wire fee? | Customers pay a wire fee of $25 per transfer
The wire fee is $30 | We waived part of the wire fee, so it is $10 now \
| The wire fee went down to $15
The card fee is $3 | A customer disputed the wire fee

Wo arbeitet Sabine? | Sabine arbeitet bei Bosch
Sabine ist zu Siemens gewechselt | Sabine arbeitet seit Mai bei Zeiss \
| Sabine ist jetzt bei Audi angestellt
Sabine kauft bei Aldi ein | Sabines Mann arbeitet bei Audi | Sabine hat jetzt einen Hund

Wie hoch ist die Miete? | Die Miete beträgt 800 Euro
Die Miete steigt auf 850 Euro | Wir zahlen inzwischen 900 Euro Miete
Die Kaution beträgt 1600 Euro | Die Miete ist am 3. fällig

¿Quién dirige el museo? | Carmen dirige el museo
Ahora el museo lo lleva Andrés | Andrés reemplazó a Carmen en el museo \
| Andrés dirige el museo desde junio
Andrés visitó el museo | Andrés dirige el teatro

¿A qué hora cierra la tienda? | La tienda cierra a las 20
La tienda ahora cierra a las 21 | El cierre de la tienda pasa a las 22
La tienda abre a las 9 | La tienda tiene 5 empleados

Où habite Claire ? | Claire habite à Lyon
Claire a déménagé à Nantes | Claire vit maintenant à Lille | Claire a quitté Lyon pour Brest
Claire est née à Dijon | Le frère de Claire habite à Metz | Claire aime Rome

Dove lavora Paolo? | Paolo lavora a Torino
Paolo adesso lavora a Milano | Paolo si è trasferito da Torino a Bari
Paolo ha visitato Napoli | Giulia lavora a Roma

Ile kosztuje bilet? | Bilet kosztuje 20 zł
Bilet podrożał do 25 zł | Za bilet płacimy teraz 24 zł
Obiad kosztuje 30 zł | Bilet jest ważny 90 minut

Какой пароль от сети? | Пароль от сети alpha12
Пароль от сети изменили на beta34 | Новый пароль сети gamma56
Пароль от почты delta78 | Иван забыл пароль от сети

Кто отвечает за склад? | За склад отвечает Олег
За склад теперь отвечает Нина | Склад передали от Олега Нине
Нина заходила на склад | За кассу отвечает Нина

أين يسكن خالد؟ | يسكن خالد في جدة
انتقل خالد إلى الرياض | يسكن خالد الآن في الدمام
يحب خالد القهوة | يسكن عمر في الرياض

服务器的端口是多少？ | 服务器的端口是8080
服务器端口改成了9090 | 服务器现在使用7070端口
数据库的端口是5432 | 服务器有16个核心

会议几点开始？ | 会议9点开始
会议推迟到10点 | 会议改到11点开始
会议12点结束 | 会议有8个人参加

小张的经理是谁？ | 小张的经理是老刘
小张的经理现在是陈静 | 小张换了经理，新经理是赵强
小张的经理出差了 | 小李的经理是陈静

田中さんはどこに住んでいますか？ | 田中さんは大阪に住んでいます
田中さんは今は京都に住んでいます | 田中さんは大阪から福岡に引っ越しました
田中さんは寿司が好きです | 鈴木さんは京都に住んでいます

会議は何時に始まりますか？ | 会議は9時に始まります
会議は10時に変更になりました | 会議の開始は11時です
会議には8人が参加します | 昼食は12時に始まります
"""

_HELD_OUT: Final = """\
Where does Nadia work? | Nadia works at Spotify
Nadia started a new job at Klarna last week | Nadia is now employed by Ericsson
Nadia gave a talk at Google | Nadia listens to podcasts at work

What is the session timeout? | The session timeout is 30 minutes
Sessions now expire after 15 minutes | We shortened the session timeout to 10 minutes
The session lasted 45 minutes | The connection timeout is 5 minutes

Who is on call this sprint? | Dmitri is on call this sprint
Aiko covers on call for this sprint instead | On call for the sprint has gone to Femi
Aiko planned this sprint | Dmitri missed a call from Femi

Which cloud provider hosts the website? | The website is hosted on AWS
We moved the website to Azure | The website now runs on Hetzner
The website was designed by Pentagram | The wiki is hosted on Azure

When is the product launch? | The product launch is on 3 June
The launch slipped to 17 June | We are launching the product on 1 July after all
The product review is on 5 June | The product launch needs 3 more testers

How many seats does the plan include? | The plan includes 25 seats
The plan was upgraded to 40 seats | Our plan comes with 50 seats from this month
The plan includes 3 projects | The bus has 52 seats

What is Tom's email address? | Tom's email address is tom@acme.com
Tom can now be reached at tom@globex.com | Tom changed his email to t.berg@acme.com
Tom's home address is 4 Mill Lane | Tom sent an email to sales@acme.com

Where is the team offsite? | The team offsite is in Valencia
We rebooked the offsite for Palermo | The venue of the team offsite changed to Split
The team offsite is in May | The team has a customer in Palermo

What does Yara eat for breakfast? | Yara eats porridge for breakfast
Yara has eggs for breakfast these days | Yara swapped her breakfast porridge for yoghurt
Yara eats soup for lunch | Yara was late for breakfast

Which branch do we deploy from? | We deploy from the master branch
Deployments come from the main branch now | We switched to deploying from the release branch
We deleted the hotfix branch | We deploy twice a day

Who is the CEO of Veltra? | The CEO of Veltra is Ingrid Holm
Veltra appointed Marc Duval as CEO | Marc Duval succeeds Ingrid Holm at Veltra
The CFO of Veltra is Marc Duval | The CEO of Veltra visited Japan

How much is the marketing budget? | The marketing budget is 80000 dollars
Finance cut the marketing budget to 60000 dollars \
| Marketing has 95000 dollars to spend after the revision
The travel budget is 20000 dollars | Marketing spent 12000 dollars on the fair

What language is the billing service written in? | The billing service is written in Ruby
The billing service has been rewritten in Go | We ported the billing service to Kotlin
The billing service is monitored in Grafana | The search service is written in Rust

Where does Piet park? | Piet parks in garage B
Piet's parking spot is in garage D from Monday | Piet now leaves his car in garage A
Piet met Lou in garage C | Piet walks the dog in the park

How often does the sync job run? | The sync job runs every 10 minutes
The sync job is now scheduled every 5 minutes | We slowed the sync job down to once every 30 minutes
The sync job failed after 12 minutes | The cleanup job runs every 60 minutes

Who teaches the evening class? | Mrs Okafor teaches the evening class
Mr Lund has taken over the evening class | The evening class is taught by Mr Lund this term
Mr Lund attends the evening class | Mr Lund teaches the morning class

What is the status of ticket 482? | Ticket 482 is open
Ticket 482 has been resolved | We closed ticket 482 this morning
Ticket 483 is closed | Ticket 482 was reported by Hana

Which floor is the legal team on? | The legal team is on floor 3
Legal has relocated to floor 6 | The legal team sits on the 5th floor since the renovation
The sales team is on floor 2 | The legal team reviewed 4 contracts

What medication does Mrs Diaz take? | Mrs Diaz takes ibuprofen
Mrs Diaz was switched to naproxen | Mrs Diaz stopped ibuprofen and is on paracetamol
Mrs Diaz takes the bus | Mrs Diaz was moved to ward 4

When does the warranty end? | The warranty ends in March 2027
The warranty has been prolonged to March 2029 | After the renewal the warranty runs until June 2028
The warranty began in March 2025 | The lease ends in May 2028

How does Sam prefer to be contacted? | Sam prefers to be contacted by phone
Sam now prefers email | Sam would rather be contacted by text message
Sam contacted the landlord | Sam prefers window seats

What is the free shipping threshold? | The free shipping threshold is 50 euros
Shipping is free from 35 euros now | The threshold for free shipping went up to 60 euros
Express shipping costs 9 euros | The free shipping threshold confuses customers

Wo arbeitet Heike? | Heike arbeitet bei Bayer
Heike ist zu Merck gewechselt | Heike ist jetzt bei Henkel angestellt
Heike kauft bei Aldi ein | Heike arbeitet gern früh

Wie hoch ist die Miete? | Die Miete beträgt 800 Euro
Die Miete steigt auf 860 Euro | Ab Mai zahlen wir 880 Euro Miete
Die Kaution beträgt 2400 Euro | Die Miete wird am 3. überwiesen

¿Cuándo es la reunión? | La reunión es a las 10
La reunión se ha aplazado a las 12 | Al final haremos la reunión a las 16
La comida es a las 14 | A la reunión vienen 8 personas

¿Quién dirige el museo? | Elena dirige el museo
El nuevo director del museo es Raúl | Raúl releva a Elena al frente del museo
Raúl visitó el museo | Raúl dirige el teatro

Où habite Chloé ? | Chloé habite à Nantes
Chloé a déménagé à Lille | Chloé vit maintenant à Rennes
Chloé est née à Brest | Le frère de Chloé habite à Nice

Quanto dura il corso? | Il corso dura 6 settimane
Il corso è stato esteso a 8 settimane | La durata del corso è di 10 settimane
Il corso inizia tra 2 settimane | Il tirocinio dura 12 settimane

Какая зарплата у Олега? | Зарплата Олега 90000 рублей
Олегу подняли зарплату до 110000 рублей | Олег теперь получает 120000 рублей
Зарплата Ивана 70000 рублей | Олег потратил 5000 рублей

Где хранятся ключи? | Ключи хранятся в сейфе
Ключи теперь лежат в тумбочке | Ключи перенесли из сейфа в шкаф
Ключи заржавели | Документы хранятся в архиве

Ile kosztuje bilet? | Bilet kosztuje 20 złotych
Bilet podrożał do 25 złotych | Za bilet płacimy teraz 24 złote
Parking kosztuje 10 złotych | Bilet jest ważny 90 minut

أين يعمل خالد؟ | يعمل خالد في دبي
انتقل خالد للعمل في الرياض | خالد يعمل الآن في الدوحة
سافر خالد إلى لندن | يعمل سعيد في جدة

会议几点开始？ | 会议9点开始
会议推迟到10点开始 | 会议改到11点了
午餐12点开始 | 会议有15人参加

定員は何人ですか？ | 定員は20人です
定員を30人に増やしました | 定員は25人に変更になりました
参加者は12人です | 定員について3回話しました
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
