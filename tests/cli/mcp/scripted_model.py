"""A model server that calls one tool for each prompt, in the protocols of three hosts."""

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
