"""A Google ADK agent remembers an earlier session through hive. A scripted model plays the LLM.

With a running node: python examples/frameworks/adk_memory.py [HOME]
"""

import asyncio
import sys
from collections.abc import AsyncGenerator
from pathlib import Path

from google.adk.agents import Agent
from google.adk.models import BaseLlm, LlmRequest, LlmResponse
from google.adk.runners import Runner
from google.adk.sessions import InMemorySessionService
from google.adk.tools import preload_memory
from google.genai.types import Content, Part
from hive_client import Client, connect
from hive_client.adapters.adk import HiveMemoryService


class ScriptedModel(BaseLlm):
    async def generate_content_async(
        self, llm_request: LlmRequest, stream: bool = False
    ) -> AsyncGenerator[LlmResponse]:
        is_told = "replaced in May" in str(llm_request)
        text = "Pump seven is new." if is_told else "I do not know."
        yield LlmResponse(content=Content(role="model", parts=[Part(text=text)]))


async def main(hive: Client) -> None:
    memory, sessions = HiveMemoryService(hive), InMemorySessionService()
    agent = Agent(name="assistant", model=ScriptedModel(model="scripted"), tools=[preload_memory])
    runner = Runner(app_name="plant", agent=agent, session_service=sessions, memory_service=memory)
    for user, text in (
        ("ann@example.org", "Pump seven was replaced in May"),
        ("ann@example.org", "Which pump was replaced?"),
        ("Bob", "Which pump was replaced?"),
    ):
        ids = {"user_id": user}
        ids["session_id"] = (await sessions.create_session(app_name="plant", **ids)).id
        message = Content(role="user", parts=[Part(text=text)])
        async for event in runner.run_async(new_message=message, **ids):
            print(f"{user}: {text} -> {event.content.parts[0].text}")
        await memory.add_session_to_memory(await sessions.get_session(app_name="plant", **ids))


with connect(sys.argv[1] if sys.argv[1:] else Path.home() / ".hive") as client:
    asyncio.run(main(client))
