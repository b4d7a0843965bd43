import type { Failover } from "./types"
import { at, isOpen, kindOf, seenDown, stepDetail, stepName, time, took, word } from "./format"
import { Candidates } from "./candidates"

/** Lists the recent failovers, newest first, with the newest one expanded. */
export function Failovers({ list }: { list: Failover[] }) {
  return <section>
    <h2 id="failovers">Failovers</h2>
    {list.length === 0 && <p class="dim">None yet.</p>}
    {list.map((f, i) => <details key={f.operation_id} class="failover" open={i === 0}>
      <summary>
        <Outcome f={f} />{" "}
        <b>{kindOf(f)} {f.epoch}</b> to {at(f.to)} <span class="dim">{time(f.begun_at)}</span>
        {!!f.loss_bytes && <> <span class="badge busy">writes lost</span></>}
      </summary>
      <Story f={f} />
    </details>)}
  </section>
}

export function Outcome({ f }: { f: Failover }) {
  const [kind, text] = isOpen(f) ? ["busy", "in progress"] : [f.outcome === "FAILOVER_OUTCOME_COMPLETED" ? "good" : "bad", word(f.outcome, "FAILOVER_OUTCOME_")]
  return <span class={"badge " + kind}>{text}</span>
}

function Story({ f }: { f: Failover }) {
  const lost = f.loss_description
  const end = Math.max(1, ...f.steps.map(s => s.at_ms))
  return <>
    {f.reason && <p>Reason: {f.reason}.</p>}
    {f.actor && <p>Requested by: {f.actor}.</p>}
    {f.end_reason && <p>Result: {f.end_reason}.</p>}
    {f.votes.length > 0 && <p>{seenDown(f.votes)}.</p>}
    <p>From {at(f.from)} to {at(f.to)}{f.switched_at && <>, <b>{took(f)}</b> from the decision to the new master</>}.{lost && <> Writes lost: <b>{lost}</b>.</>}
      {f.kept_writes && ` Saved writes: ${f.kept_writes}.`}</p>
    {f.steps.length > 0 && <ol class="steps">
      <li class="dim"><span class="what">Step</span><span class="when">finished at</span></li>
      {f.steps.map((s, i) => <li key={i}>
        <span class="what">{stepName(s)} {s.instance && <span class="dim">{at(s.instance)}</span>}</span>
        <span class="bar" aria-hidden="true"><i style={{ left: `${((s.at_ms - s.took_ms) / end) * 100}%`, width: `${(s.took_ms / end) * 100}%` }} /></span>
        <span class="when">{s.at_ms.toFixed(1)}&nbsp;ms</span>
        {stepDetail(s) && <small>{stepDetail(s)}</small>}
      </li>)}</ol>}
    {f.candidates.length > 0 && <details><summary>Replica selection</summary><Candidates list={f.candidates} won="chosen" lost="not chosen" /></details>}
  </>
}
