"""An OpenAI agent resumes a conversation from hive. A scripted model plays the LLM.

With a running node: python examples/frameworks/openai_session.py [HOME]
"""

import sys
from pathlib import Path

from agents import Agent, Runner, set_tracing_disabled
from agents.testing import ScriptedModel, assistant_message
from hive_client import connect
from hive_client.adapters.openai_agents import HiveSession

set_tracing_disabled(True)
model = ScriptedModel([[assistant_message("Noted.")], [assistant_message("Pump seven.")]])
agent = Agent(name="assistant", model=model)

with connect(sys.argv[1] if sys.argv[1:] else Path.home() / ".hive") as hive:
    for text in ("Pump seven was replaced in May", "Which pump is new?"):
        session = HiveSession("auth0|123", hive)
        print(Runner.run_sync(agent, text, session=session).final_output)
print("the model was told:", model.calls[-1].input[-3]["content"])
