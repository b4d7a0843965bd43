// The findings of the node's health report, in the order of the report.
import { useState } from "preact/hooks"
import { masterLink } from "./route"
import type { Finding } from "./types"
import { count } from "./format"

export const isProblem = (f: Finding) => f.severity === "SEVERITY_PROBLEM"

export const colour = (of: Finding[]) => (of.some(f => isProblem(f) && !f.settling) ? "bad" : of.some(isProblem) ? "busy" : "good")

/** Lists the problems, then the warnings in a collapsed section. If linked is set, each finding links to its master. */
export function Findings({ of, linked = false }: { of: Finding[]; linked?: boolean }) {
  const warnings = of.filter(f => !isProblem(f))
  return <>
    <List of={of.filter(isProblem)} linked={linked} />
    {warnings.length > 0 && <details><summary>{count(warnings.length, "warning")}</summary><List of={warnings} linked={linked} /></details>}
  </>
}

const few = 5

/** Shows the first few findings, and the rest on request. */
function List({ of, linked }: { of: Finding[]; linked: boolean }) {
  const [all, setAll] = useState(false)
  return of.length === 0 ? null : <>
    <ul class="findings">{(all ? of : of.slice(0, few)).map(f => <li>
      <p><b>{f.text}</b>{linked && f.master && <> <a href={masterLink(f.master)}>View {f.master}</a></>}</p>
      {f.effect && <p>{f.effect[0]!.toUpperCase() + f.effect.slice(1)}.</p>}
      {f.settling && <p>The cluster is resolving this automatically.</p>}
      {f.advice && <p>{f.settling ? "If it persists" : "Fix"}: {f.advice}</p>}
      {f.commands.map(c => <pre>{c}</pre>)}
    </li>)}</ul>
    {of.length > few && !all && <button onClick={() => setAll(true)}>Show {of.length - few} more</button>}
  </>
}
