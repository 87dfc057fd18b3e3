// Calls to the node. The token is in localStorage: a cookie would reach every port of 127.0.0.1.

const KEY = "hive-dashboard-token";

async function post(path, secret, args, signal) {
  let response;
  try {
    response = await fetch(path, {
      method: "POST",
      headers: { Authorization: `Bearer ${encodeURI(secret)}`, "Content-Type": "application/json" },
      body: JSON.stringify(args),
      signal,
    });
  } catch (cause) {
    signal?.throwIfAborted();
    const hint = "run `hive dashboard` for a new link";
    throw Object.assign(new Error("the node does not answer", { cause }), { hint });
  }
  const body = await response.json();
  if (response.ok) return body;
  const detail = body.reason ? body.detail.replace(` (${body.reason})`, "") : body.detail;
  throw Object.assign(new Error(detail), { hint: body.hint, status: response.status });
}

export const call = (name, args = {}, signal) =>
  post(`api/${name}`, localStorage.getItem(KEY) ?? "", args, signal);

/** Takes a token or a single-use code out of the address bar. */
export async function signIn() {
  const [, kind, secret] = location.hash.match(/^#(token|code)=(.*)/) ?? [];
  if (!kind) return;
  history.replaceState(null, "", "#/search");
  localStorage.setItem(KEY, kind === "token" ? secret : (await post("session", secret, {})).token);
}
