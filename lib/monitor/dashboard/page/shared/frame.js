// This module holds the theme selector and the controls for signing in and out, which the dashboard
// and the single-group page share.

import { html, useEffect, useState } from "../preact.js";
import { canSignOut, signIn, signOut } from "../session.js";
import { Note, options } from "./components.js";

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
  const submit = async (event) => {
    event.preventDefault();
    setFailure(
      await signIn(event.target.elements.user.value, event.target.elements.token.value).then(
        () => null,
        (error) => error.message,
      ),
    );
  };
  return html`<form class="card signin" onSubmit=${submit}>
    <h2>Sign in</h2>
    <label>User <input name="user" autocomplete="off" placeholder="leave empty to use a token" /></label>
    <label>Password or token <input name="token" type="password" autocomplete="off" required /></label>
    <button class="main">Sign in</button>
    <p class="small soft">Run <code>trilog token client</code> to print the client token. The browser keeps only a session cookie.</p>
    ${failure && html`<${Note} kind="failed">${failure}<//>`}
  </form>`;
}
