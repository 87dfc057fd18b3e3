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
"""

_HELD_OUT: Final = """\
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
