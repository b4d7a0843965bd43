// The findings of the node's health report, in the order of the report.
import { useState } from "preact/hooks"
import { live } from "./live"
import { listLink, masterLink } from "./route"
import type { Service } from "./state"
import type { Finding, Verdict } from "./types"
import { count } from "./format"

export const isProblem = (f: Finding) => f.severity === "SEVERITY_PROBLEM"

export const isUrgent = (f: Finding) => isProblem(f) || f.clients_failing || f.clients_may_fail

/** Only failing clients are red. Green needs served clients, and no urgent finding. */
export function colour(service: Service, of: Finding[]): string {
  if (service === "failing" || of.some(f => f.clients_failing)) return "bad"
  return service === "unknown" || of.some(isUrgent) ? "busy" : "good"
}

/** Returns the colour of the whole cluster. Without a master, no client can be unserved. */
export function clusterColour(v: Verdict): string {
  const service = v.service === "SERVICE_FAILING" ? "failing" : v.service === "SERVICE_UNKNOWN" ? "unknown" : "served"
  return colour(service, v.findings)
}

/** Links to the front page, and repeats its headline unless all is well. */
export function BackLink() {
  const v = live.overview?.status.verdict
  return <p><a href={listLink("masters")}>← All masters</a>{v && !live.lost && clusterColour(v) !== "good" && `: ${v.headline}`}</p>
}

/** Lists the urgent findings, then the warnings in a collapsed section. If linked is set, each finding links to its master. */
export function Findings({ of, linked = false }: { of: Finding[]; linked?: boolean }) {
  const warnings = of.filter(f => !isUrgent(f))
  return <>
    <List of={of.filter(isUrgent)} linked={linked} />
    {warnings.length > 0 && <details><summary>{count(warnings.length, "warning")}</summary><List of={warnings} linked={linked} /></details>}
  </>
}

const few = 5

/** Shows the first few findings, and the rest on request. */
function List({ of, linked }: { of: Finding[]; linked: boolean }) {
  const [all, setAll] = useState(false)
  return of.length === 0 ? null : <>
    <ul class="findings">{(all ? of : of.slice(0, few)).map(f => <Entry f={f} linked={linked} />)}</ul>
    {of.length > few && !all && <button onClick={() => setAll(true)}>Show {of.length - few} more</button>}
  </>
}

/** Shows one finding. If it has brief advice, the commands precede the rest of the advice. */
function Entry({ f, linked }: { f: Finding; linked: boolean }) {
  const fix = f.commands.length > 0 && f.brief_advice || f.advice
  const details = f.advice.startsWith(fix + ". ") ? f.advice.slice(fix.length + 2) : f.advice
  return <li class={f.clients_failing ? "failing" : ""}>
    <p><b>{f.text}{f.clients_failing && f.effect && "; " + f.effect}</b>{linked && f.master && <> <a href={masterLink(f.master)}>View {f.master}</a></>}</p>
    {f.effect && !f.clients_failing && <p>{f.effect[0]!.toUpperCase() + f.effect.slice(1)}.</p>}
    {f.settling && <p>The cluster is resolving this automatically.</p>}
    {fix && <p>{f.settling ? "If it persists" : "Fix"}: {fix}</p>}
    {f.commands.map(c => <pre>{c}</pre>)}
    {fix !== f.advice && <p class="dim">Details: {details}</p>}
  </li>
}
