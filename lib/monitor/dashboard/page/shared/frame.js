// The dashboard and the single-group page share this frame: the start of a page, the banner that says
// what is out of date, the theme selector, and the controls for signing in and out.

import { html, render, useEffect, useRef, useState } from "../preact.js";
import { bindToSession, canSignOut, signIn, signOut } from "../session.js";
import { lastNewsMs, serverNowMs, store, useStore, watchConnection } from "../store.js";
import { ActionViews, watchActions } from "./actions.js";
import { Note, options } from "./components.js";
import { Field } from "./dialog.js";
import { keepFocus } from "./focus.js";
import { ago } from "./formatters.js";
import { oldestOutdatedRead } from "./requests.js";
import { time } from "./times.js";

/** Finding that the managers have no majority takes the server up to about this long. */
const MAX_STATE_AGE_MS = 10_000;

export async function startPage(App) {
  const Page = () => {
    useStore();
    return html`
      <${App} />
      <${ActionViews} />
    `;
  };
  await bindToSession();
  watchConnection();
  watchActions();
  keepFocus();
  render(html`<${Page} />`, document.getElementById("app"));
}

const dated = (atMs) => `${time(atMs)} (${ago(atMs)})`;

/** Returns what the page does not know as a title and a text, or null if all its data is current. */
function gapInKnowledge() {
  const { by, entries, observedMs } = store;
  const cluster = entries.get("cluster");
  const read = oldestOutdatedRead();
  const age = read?.atMs ? ` Some data below is from ${dated(read.atMs)}.` : "";
  if (cluster?.stale) {
    const { fromMs, noticedMs } = cluster.outage;
    const since = fromMs === null ? `at least ${time(noticedMs)}` : time(fromMs);
    const text = `This page shows the last state known to ${by}.${age}`;
    return [`The managers have had no majority since ${since}.`, text];
  }
  if (cluster !== undefined && serverNowMs() - observedMs > MAX_STATE_AGE_MS) {
    const text = `Some data below is from ${dated(observedMs)}.`;
    return [`${by} cannot read all of the cluster's state.`, text];
  }
  if (read === null) return null;
  const title = read.atMs === null ? "Some data is missing." : "This page is out of date.";
  return [title, `${read.failure ?? "The server is slow to answer"}.${age}`];
}

/** `children` say where else to look if this page's server does not answer. */
export function Banner({ children }) {
  if (store.link === "lost") {
    const title = `${store.by} does not answer.`;
    const since = dated(lastNewsMs());
    const text = ` The data below is from ${since}. This page reconnects automatically. `;
    return html`<div class="banner lost"><strong role="alert">${title}</strong>${text}${children}</div>`;
  }
  const [title, text] = gapInKnowledge() ?? [];
  return title !== undefined &&
    html`<div class="banner outdated"><strong role="status">${title}</strong>${` ${text}`}</div>`;
}

export function ThemeButton() {
  const [theme, setTheme] = useState(localStorage.getItem("theme") ?? "auto");
  useEffect(() => {
    if (theme === "auto") delete document.documentElement.dataset.theme;
    else document.documentElement.dataset.theme = theme;
    localStorage.setItem("theme", theme);
  }, [theme]);
  return html`<label class="small soft">Theme <select value=${theme} onChange=${(event) =>
    setTheme(event.target.value)}>
    ${options(["auto", "light", "dark"])}</select></label>`;
}

export function SignOut() {
  const [failure, setFailure] = useState(null);
  if (!canSignOut()) return null;
  const click = () => signOut().catch((error) => setFailure(error.message));
  return html`<button class="small signout" title=${failure} onClick=${click}>
    ${failure === null ? "Sign out" : "Not signed out. Try again"}</button>`;
}

export function SignIn() {
  const [failure, setFailure] = useState(null);
  const user = useRef(null);
  useEffect(() => user.current.focus(), []);
  const submit = async (event) => {
    event.preventDefault();
    setFailure(
      await signIn(event.target.elements.user.value.trim(), event.target.elements.token.value).then(
        () => null,
        (error) => error.message,
      ),
    );
  };
  return html`
    <form class="card signin" onSubmit=${submit}>
      <h2>Sign in</h2>
      <${Field} label="User" hint="(leave empty to use a token)">
          <input name="user" ref=${user} autocomplete="off" autocapitalize="off" /><//>
        <${Field} label="Password or token">
          <input name="token" type="password" autocomplete="off" required /><//>
        <button class="main">Sign in</button>
        <p class="small soft">Run <code>trilog token client</code> to print the client token. The browser keeps only a session cookie.</p>
        ${failure && html`<${Note} kind="failed">${failure}<//>`}
      </form>
  `;
}
