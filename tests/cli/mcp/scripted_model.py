"""A model server that calls one tool for each prompt, in the protocols of four hosts."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ANSWER = "The scripted model has finished its work."


class ScriptedModel(ThreadingHTTPServer):
    """Calls the tool that `script` names as soon as a request offers it, and then answers."""

    def __init__(self, port=0):
        super().__init__(("127.0.0.1", port), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests, self.script = [], None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def next_call(self, request):
        """The tool's namespace, its name in this host, and its arguments; None to answer."""
        for tool in request.get("tools", ()):
            for each in tool.get("tools") or tool.get("functionDeclarations") or [tool]:
                name = each.get("function", each).get("name", "")
                if self.script and name.endswith(self.script[0]):
                    (_, arguments), self.script = self.script, None
                    return "tools" in tool and tool["name"], name, arguments
        return None


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests.append(request)
        if "countTokens" in self.path:
            return self._send("application/json", '{"totalTokens": 1}')
        if self.path.startswith("/v1/messages"):
            events = _messages(self.server.next_call(request), len(self.server.requests))
            lines = (f"event: {x['type']}\ndata: {json.dumps(x)}\n\n" for x in events)
            return self._send("text/event-stream", "".join(lines))
        speak = _responses if "input" in request else _gemini if "contents" in request else _chat
        events = speak(self.server.next_call(request))
        if ":generateContent" in self.path:
            return self._send("application/json", json.dumps(events[0]))
        return self._send(
            "text/event-stream", "".join(f"data: {json.dumps(x)}\n\n" for x in events)
        )

    def _send(self, kind, body):
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


def _responses(call):
    content = [{"type": "output_text", "text": ANSWER}]
    item = {"type": "message", "role": "assistant", "id": "m", "content": content}
    if call:
        item = {"type": "function_call", "call_id": "c", "name": call[1]}
        item |= {"arguments": json.dumps(call[2])} | ({"namespace": call[0]} if call[0] else {})
    return [
        {"type": "response.created", "response": {"id": "r"}},
        {"type": "response.output_item.done", "item": item},
        {"type": "response.completed", "response": {"id": "r"}},
    ]


def _messages(call, number):
    block, delta = {"type": "text", "text": ""}, {"type": "text_delta", "text": ANSWER}
    if call:
        block = {"type": "tool_use", "id": f"c{number}", "name": call[1], "input": {}}
        delta = {"type": "input_json_delta", "partial_json": json.dumps(call[2])}
    usage = {"input_tokens": 1, "output_tokens": 1}
    message = {"id": f"m{number}", "role": "assistant", "model": "m", "content": [], "usage": usage}
    end = {"stop_reason": "tool_use" if call else "end_turn"}
    return [
        {"type": "message_start", "message": message},
        {"type": "content_block_start", "index": 0, "content_block": block},
        {"type": "content_block_delta", "index": 0, "delta": delta},
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": end, "usage": usage},
        {"type": "message_stop"},
    ]


def _gemini(call):
    part = {"functionCall": {"name": call[1], "args": call[2]}} if call else {"text": ANSWER}
    return [
        {"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}
    ]


def _chat(call):
    delta = {"content": ANSWER}
    if call:
        function = {"name": call[1], "arguments": json.dumps(call[2])}
        delta = {"tool_calls": [{"index": 0, "id": "c", "type": "function", "function": function}]}
    choice = {"index": 0, "delta": delta, "finish_reason": "tool_calls" if call else "stop"}
    return [{"id": "r", "choices": [choice]}]
