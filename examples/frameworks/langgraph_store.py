"""A LangGraph agent keeps what it learns about a user in hive. A scripted model plays the LLM.

With a running node: python examples/frameworks/langgraph_store.py [HOME]
"""

import sys
from pathlib import Path

from hive_client import connect
from hive_client.adapters.langgraph import HiveStore
from langchain_core.language_models.fake_chat_models import FakeListChatModel
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.store.base import BaseStore

MEMORIES = ("users", "ann@example", "memories")
model = FakeListChatModel(responses=["Noted.", "I will book a vegetarian restaurant."])


def answer(state: MessagesState, *, store: BaseStore) -> dict:
    said = state["messages"][-1]
    known = [item.value["text"] for item in store.search(MEMORIES, query=said.text, limit=3)]
    print("the model is told:", known)
    if said.text.startswith("Remember:"):
        store.put(MEMORIES, "diet", {"text": said.text.removeprefix("Remember: ")})
    return {"messages": [model.invoke([("system", f"You know: {known}"), *state["messages"]])]}


with connect(sys.argv[1] if sys.argv[1:] else Path.home() / ".hive") as hive:
    builder = StateGraph(MessagesState).add_node(answer).add_edge(START, "answer")
    graph = builder.compile(store=HiveStore(hive))
    for text in ("Remember: I am vegetarian", "Book a restaurant that suits my diet"):
        print(graph.invoke({"messages": [("user", text)]})["messages"][-1].text)
