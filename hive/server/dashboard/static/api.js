// Calls to the node. Tokens are in localStorage: a cookie would reach every port of 127.0.0.1.

const KEY = "hive-dashboard-token";
const TOKEN_COUNT_MAX = 8;
const REOPEN = "Run `hive dashboard` and open its link. This tab then continues where it was.";

const closed = (message) => Object.assign(new Error(message), { hint: REOPEN, isClosed: true });

/** All tabs share the tokens, newest first. An older one can outlive a newer one. */
const storedTokens = () => (localStorage.getItem(KEY) ?? "").split(" ").filter(Boolean);
const tokensBesides = (token) => storedTokens().filter((each) => each !== token);
const storeTokens = (tokens) => localStorage.setItem(KEY, tokens.slice(0, TOKEN_COUNT_MAX).join(" "));

async function post(path, secret, args, signal) {
  let response;
  let body;
  try {
    response = await fetch(path, {
      method: "POST",
      headers: { Authorization: `Bearer ${encodeURI(secret)}`, "Content-Type": "application/json" },
      body: JSON.stringify(args),
      signal,
    });
    body = await response.json();
  } catch {
    signal?.throwIfAborted();
    throw closed("The dashboard was closed, or its node or a forwarded port has stopped.");
  }
  if (response.ok) return body;
  const detail = body.reason ? body.detail.replace(` (${body.reason})`, "") : body.detail;
  throw Object.assign(new Error(detail), { hint: body.hint, status: response.status });
}

export async function call(name, args = {}, signal) {
  const [token] = storedTokens();
  try {
    return await post(`api/${name}`, token ?? "", args, signal);
  } catch (error) {
    if (error.status !== 401) throw error;
    const others = tokensBesides(token);
    if (others.length) {
      storeTokens(others);
      return call(name, args, signal);
    }
    throw closed(token ? "The dashboard was closed, or its link has expired." : error.message);
  }
}

/** Keeps a link's token or single-use code if it is valid. */
export async function signIn(kind, secret) {
  const token = kind === "token" ? secret : (await post("session", secret, {})).token;
  await post("api/dashboard_poll", token, {});
  storeTokens([token, ...tokensBesides(token)]);
}
