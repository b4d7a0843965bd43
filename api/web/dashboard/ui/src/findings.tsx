// The findings of the node's verdict, in its order.
import { useState } from "preact/hooks"
import { masterLink } from "./route"
import type { Finding } from "./types"
import { count } from "./words"

export const isProblem = (f: Finding) => f.severity === "SEVERITY_PROBLEM"

export const colour = (of: Finding[]) => (of.some(f => isProblem(f) && !f.settling) ? "bad" : of.some(isProblem) ? "busy" : "good")

/** The problems, and the warnings for those who open them. */
export function Findings({ of }: { of: Finding[] }) {
  const warnings = of.filter(f => !isProblem(f))
  return <>
    <List of={of.filter(isProblem)} />
    {warnings.length > 0 && <details><summary>{count(warnings.length, "warning")}</summary><List of={warnings} /></details>}
  </>
}

const few = 5

/** The first few, and the others where somebody wants them. */
function List({ of }: { of: Finding[] }) {
  const [all, setAll] = useState(false)
  return of.length === 0 ? null : <>
    <ul class="findings">{(all ? of : of.slice(0, few)).map(f => <li>
      <p><b><Linked text={f.text} master={f.master} /></b></p>
      {f.effect && <p>{f.effect[0]!.toUpperCase() + f.effect.slice(1)}.</p>}
      {f.settling && <p>The cluster is at work on it.</p>}
      {f.advice && <p>{f.settling ? "If it lasts" : "Do"}: {f.advice}</p>}
      {f.commands.map(c => <pre>{c}</pre>)}
    </li>)}</ul>
    {of.length > few && !all && <button onClick={() => setAll(true)}>Show {of.length - few} more</button>}
  </>
}

/** A text with a link to the master that it is about. */
function Linked({ text, master }: { text: string; master: string }) {
  const before = master && ["master ", " of "].find(word => text.includes(word + master))
  if (!before) return <>{text}</>
  const i = text.indexOf(before + master) + before.length
  return <>{text.slice(0, i)}<a href={masterLink(master)}>{master}</a>{text.slice(i + master.length)}</>
}
