// This module holds the box that searches for jobs in all queues, and the form with all filters.
// Both put their fields into the URL, so that a search can be shared.

import { html, useState } from "../preact.js";
import { withQuery } from "../shared/formatters.js";
import { localParts, zoneAt } from "../shared/times.js";
import { groupLabel } from "../store.js";
import { Field } from "../shared/dialog.js";
import { TIME_FIELDS } from "./search_pages.js";

const PLACEHOLDER = "Id, key, text or address";

/** Returns the URL of a form's search. Its times have a zone, because the link may be shared. */
function linkOf(form) {
  const fields = [...new FormData(form)].filter(([, value]) => value.trim() !== "");
  const valueOf = (name, value) =>
    TIME_FIELDS.includes(name)
      ? new Date(value).toISOString()
      : name === "key"
      ? value
      : value.trim();
  return withQuery("#/search", fields.map(([name, value]) => [name, valueOf(name, value)]));
}

export function SearchBox() {
  const submit = (event) => {
    event.preventDefault();
    location.hash = linkOf(event.target);
  };
  return html`
    <form class="search-box" role="search" aria-label="All queues" onSubmit=${submit}>
      <input type="search" name="text" aria-label="Find a job in all queues"
        placeholder="Find a job in all queues" title=${PLACEHOLDER} />
      <button>Find</button>
    </form>
  `;
}

/** `states` maps each state to its title. `repeat` is called if the fields have not changed. */
export function SearchFilters({ fields, groups, states, repeat }) {
  const [hasFilters] = useState(Object.keys(fields).some((name) => name !== "text"));
  const submit = (event) => {
    event.preventDefault();
    const before = location.hash;
    location.hash = linkOf(event.target);
    if (location.hash === before) repeat();
  };
  const input = (name) =>
    html`<input name=${name} autocomplete="off" defaultValue=${fields[name]} />`;
  const time = (name, label) => {
    const parts = localParts(Date.parse(fields[name]));
    const value = parts && `${parts.date}T${parts.clock.slice(0, 5)}`;
    const zone = zoneAt(parts ? Date.parse(fields[name]) : Date.now());
    return html`<${Field} label=${label} hint=${`(${zone})`}>
      <input type="datetime-local" name=${name} max="9999-12-31T23:59" defaultValue=${
      value ?? ""
    } /><//>`;
  };
  const select = (name, all, choices) =>
    html`<select name=${name}>${
      [["", all], ...choices].map(([value, title]) =>
        html`<option key=${value} value=${value} defaultSelected=${
          value === fields[name]
        }>${title}</option>`
      )
    }</select>`;
  // A link may name a queue that is not listed.
  const names = [...new Set([...groups, fields.group].filter(Boolean))];
  return html`
    <form role="search" aria-label="All queues" onSubmit=${submit}>
      <div class="search-box">
        <input type="search" name="text" aria-label=${PLACEHOLDER} placeholder=${PLACEHOLDER}
          defaultValue=${fields.text} />
        <button class="main">Find</button>
      </div>
      <details class="search-filters" open=${hasFilters}>
        <summary class="small">Filters</summary>
        <div>
          <${Field} label="Queue">${select(
            "group",
            "All queues",
            names.map((name) => [name, groupLabel(name)]),
          )}<//>
          <${Field} label="State">${select("state", "All states", Object.entries(states))}<//>
          <${Field} label="Id begins with">${input("id_prefix")}<//>
          <${Field} label="Key is">${input("key")}<//>
          ${time("ended_since", "Finished or died since")}
          ${time("ended_until", "Finished or died until")}
          ${time("since", "Added or finished since")}
          ${time("until", "Added or finished until")}
        </div>
      </details>
    </form>
  `;
}
