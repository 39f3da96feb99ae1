// A document serves exactly one session. When that session ends, the whole document is replaced, and
// with it every module's variables and every request in flight. No view has to clean up.

/** A session can end without a notice, for example on the page of another port of this host. */
const CHECK_INTERVAL_MS = 2_000;
const SIGNED_OUT = { id: "signed out", expiresAtMs: null };
export const NO_CONNECTION = "Cannot reach this server: the connection failed";
const WRONG_TOKEN =
  "Cannot sign in: this is not the client token. To use a password, enter your user too";
const JSON_HEADERS = { "content-type": "application/json" };

/** The session of this document. `expiresAtMs` is null unless it rests on a cookie. */
let session = null;
/** Tells the other tabs to check their sessions at once. */
let otherTabs = null;

export const sessionId = () => session.id;
export const needsSignIn = () => session === SIGNED_OUT;
export const canSignOut = () => session.expiresAtMs !== null;

/** Returns the browser's current session, or null if the server cannot tell. */
async function readSession() {
  try {
    const response = await fetch("session", { signal: AbortSignal.timeout(10_000) });
    if (response.status === 401) return SIGNED_OUT;
    if (!response.ok) return null;
    const { user, expires_at_ms: expiresAtMs } = await response.json();
    return { id: `${expiresAtMs} ${user}`, expiresAtMs };
  } catch {
    return null;
  }
}

/** Binds this document to the browser's session. Nothing may be loaded before it resolves. */
export async function bindToSession() {
  while ((session = await readSession()) === null) {
    document.getElementById("app").textContent = "Waiting for the server …";
    await new Promise((resolve) => setTimeout(resolve, CHECK_INTERVAL_MS));
  }
  document.getElementById("app").replaceChildren();
  otherTabs = new BroadcastChannel("session");
  otherTabs.onmessage = checkSession;
  // The timers of a hidden tab may run only once a minute.
  document.addEventListener("visibilitychange", () => document.hidden || checkSession());
  // The back button would show a cached document before any check could run.
  addEventListener("pagehide", () => document.body.replaceChildren());
  addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
  if (!needsSignIn()) void checkRegularly();
}

async function checkRegularly() {
  await new Promise((resolve) => setTimeout(resolve, CHECK_INTERVAL_MS));
  if (await checkSession()) void checkRegularly();
}

/** Replaces the document if its session has ended. Resolves with whether it stays. */
export async function checkSession() {
  const current = await readSession();
  const hasEnded = current === null
    ? Date.now() >= (session.expiresAtMs ?? Infinity)
    : current.id !== session.id;
  if (hasEnded) replaceDocument();
  return !hasEnded;
}

function replaceDocument() {
  // The old document stays on the screen until the new one arrives.
  document.body.replaceChildren();
  // The route may hold a search's text or a job's id. A link that led to the form is kept.
  if (needsSignIn()) location.reload();
  else location.replace(location.origin + location.pathname);
}

/**
 * Sends a request that changes the cookie, and replaces the documents of all tabs. `refusal` is the
 * error for status 401. Without it, that status means that the session has already ended.
 */
async function changeSession(options, refusal = null) {
  const response = await fetch("session", options).catch((cause) => {
    throw new Error(NO_CONNECTION, { cause });
  });
  if (response.status === 401 && refusal !== null) throw new Error(refusal);
  if (!response.ok && response.status !== 401) {
    const isJson = response.headers.get("content-type")?.startsWith("application/json");
    throw new Error(isJson ? (await response.json()).message : proxyFailure(response));
  }
  otherTabs.postMessage("changed");
  replaceDocument();
}

/** Describes the error page of a proxy, which is not JSON. */
export const proxyFailure = ({ status }) =>
  `Cannot reach this server: a proxy answered with status ${status}`;

/** Exchanges a token or password for a session cookie that scripts cannot read. */
export async function signIn(user, secret) {
  const isToken = user === "";
  // A header cannot hold other characters, and no token has them.
  if (isToken && !/^[!-~]+$/.test(secret.trim())) throw new Error(WRONG_TOKEN);
  const login = new TextEncoder().encode(`${user}:${secret}`);
  const authorization = isToken
    ? `Bearer ${secret.trim()}`
    : `Basic ${btoa(String.fromCharCode(...login))}`;
  await changeSession(
    { method: "POST", headers: { ...JSON_HEADERS, authorization }, body: "{}" },
    isToken ? WRONG_TOKEN : "Cannot sign in: the user or the password is wrong",
  );
}

export const signOut = () => changeSession({ method: "DELETE", headers: JSON_HEADERS });
