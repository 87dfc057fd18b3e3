"""Counts the tokens that the tools of each MCP profile take in a model's context.

Usage: python tests/measurements/tool_tokens.py TOKENIZER_JSON

A chat template usually has one line of JSON for each tool, in OpenAI's format. The benchmarks page
uses `tokenizer.json` of HuggingFaceTB/SmolLM2-135M-Instruct.
"""

import json
import sys

from tokenizers import Tokenizer

from hive.server.mcp.catalogue import recorded
from hive.server.mcp.lean import lean_tools
from hive.server.mcp.tools import PROFILES, tools


def line_of(tool):
    function = {
        "name": tool.name,
        "description": tool.listing["description"],
        "parameters": tool.input_schema,
    }
    return json.dumps({"type": "function", "function": function})


def main(path):
    tokenizer = Tokenizer.from_file(path).compile()
    for profile in PROFILES:
        table = lean_tools(recorded()) if profile == "lean" else tools(profile, recorded())
        text = "\n".join(map(line_of, table.values()))
        print(f"{profile}: {len(tokenizer.encode(text).ids):,} tokens for {len(table)} tools")


if __name__ == "__main__":
    main(sys.argv[1])
