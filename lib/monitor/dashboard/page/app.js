// The dashboard's shell has the navigation, and shows the view that the URL names.

import { html, useEffect } from "./preact.js";
import { connect, entriesOf, store } from "./store.js";
import { needsSignIn } from "./session.js";
import { Note } from "./shared/components.js";
import { focusView } from "./shared/focus.js";
import { Banner, SignIn, SignOut, startPage, ThemeButton } from "./shared/frame.js";
import { currentQuery, currentSegments } from "./shared/route.js";
import { time } from "./shared/times.js";
import { Overview } from "./cluster/overview.js";
import { Jobs } from "./jobs/jobs.js";
import { Search } from "./search/search.js";
import { Topics } from "./topics/topics.js";
import { Groups } from "./topics/groups.js";
import { Keys } from "./keys/keys.js";
import { Raft } from "./cluster/raft.js";
import { History } from "./history/history.js";
import { Operations } from "./cluster/operations.js";
import { Server } from "./cluster/server.js";

/**
 * The views by the first segment of the URL's hash. A view with `within` has no tab, and highlights
 * the tab of that view instead.
 */
const VIEWS = {
  "": { title: "Overview", View: Overview },
  jobs: { title: "Jobs", View: Jobs },
  search: { title: "Find a job", View: Search, within: "jobs" },
  history: { title: "Cluster history", View: History },
  topics: { title: "Topics", View: Topics },
  groups: { title: "Groups", View: Groups },
  store: { title: "Store", View: Keys },
  raft: { title: "Raft", View: Raft },
  operations: { title: "Operations", View: Operations },
  servers: { title: "Server", View: Server, within: "" },
};

function DataSource() {
  const cluster = store.entries.get("cluster");
  if (store.link === "loading" || cluster === undefined) return null;

  return html`<span class="small soft">Served by ${cluster.source}, ${
    time(store.observedMs)
  }</span>`;
}

function OtherPages() {
  const links = entriesOf("server").filter(({ id, page }) => page && id !== store.by).map((
    { id, page },
  ) => html`${" "}<a key=${id} href=${`${location.protocol}//${page}/${location.hash}`}>${id}</a>`);
  return links.length > 0 && html`The same page is at${links}.`;
}

function App() {
  const [first, ...segments] = currentSegments();
  const name = Object.hasOwn(VIEWS, first) ? first : "";
  const { title, View } = VIEWS[name];
  useEffect(() => {
    document.title = `${title} · trilog`;
  }, [title]);
  const isLoading = store.link === "loading";
  return html`
    <header class="top">
          <button type="button" class="skip" onClick=${focusView}>Skip to the content</button>
          <a class="brand" href="#/"><img src="dashboard/icon.svg" alt="" width="24" height="24" />trilog</a>
          <nav aria-label="Views">${Object.entries(VIEWS).filter(([, view]) =>
            view.within === undefined
          ).map(([key, view]) =>
            html`<a href=${`#/${key}`} aria-current=${
              key === (VIEWS[name].within ?? name) ? "page" : undefined
            }>${view.title}</a>`
          )}</nav>
          <span class="push"><${DataSource} /></span><${ThemeButton} /><${SignOut} />
        </header>
    <${Banner}>
      <${OtherPages} />
      <//>
      <main class=${store.link} tabindex="-1">
          <h1 class="hidden">${title}</h1>
          ${needsSignIn()
            ? html`<${SignIn} />`
            : isLoading
            ? html`<${Note} kind="loading">Loading the cluster status …<//>`
            : html`<${View} segments=${segments} query=${currentQuery()} />`}</main>
  `;
}

await startPage(App);
if (!needsSignIn()) connect();
