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
"""


class Fact(NamedTuple):
    """Each of `updates` should pass `answer`, and none of `others`."""

    question: str
    answer: str
    updates: list[str]
    others: list[str]


def facts() -> list[Fact]:
    """All groups."""
    groups = ([line.split(" | ") for line in each.splitlines()] for each in _GROUPS.split("\n\n"))
    return [Fact(first[0], first[1], updates, others) for first, updates, others in groups]
