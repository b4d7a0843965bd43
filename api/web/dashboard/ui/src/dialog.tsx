// The dialog that previews a command, sends it on confirmation, and reports its result.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks"
import { live, send } from "./live"
import { confirmation, dryRun, type Answer, type Choices, type Order } from "./request"
import type { Address, Failover, Master, Refusal } from "./types"
import { at, bytes, count, isOpen, kindOf, word } from "./format"

/** Opens the dialog for a command on the master that the page shows. */
export let openDialog: (order: Order) => void = () => {}

interface Props { m: Master; failovers: Failover[] }

/** Holds the open dialog. It is not a child of its button, because a failover can remove the button. */
export function OrderDialog(props: Props) {
  const [order, setOrder] = useState<Order | null>(null)
  openDialog = setOrder
  return order && <Dialog {...props} order={order} leave={() => setOrder(null)} />
}

type Stage =
  | { is: "checking" }
  | { is: "impossible"; refusal: Refusal }
  | { is: "previewed" | "sent"; plan: Answer }
  | { is: "unanswered"; plan: Answer; error: string }

const durations: [string, number][] = [["no time limit", 0], ["1 hour", 1], ["8 hours", 8], ["1 day", 24], ["7 days", 168]]

function Dialog({ order, m, failovers, leave }: Props & { order: Order; leave: () => void }) {
  const [choices, setChoices] = useState<Choices>({ to: undefined, force: false, reason: "", durationMs: "0" })
  const choose = (change: Partial<Choices>) => setChoices(before => ({ ...before, ...change }))
  const [stage, setStage] = useState<Stage>({ is: "checking" })
  /** Why the previous preview was not carried out. */
  const [setback, setSetback] = useState("")
  /** False from a setback until the user accepts the new preview, so that a click meant for the old one does nothing. */
  const [accepted, setAccepted] = useState(true)
  const dialog = useRef<HTMLDialogElement>(null)
  const outcome = useRef<HTMLDivElement>(null)
  /** Counts the previews, so that a response that belongs to an earlier one is ignored. */
  const previews = useRef(0)

  async function preview(change: Partial<Choices> = {}) {
    const mine = ++previews.current
    choose(change)
    setStage({ is: "checking" })
    const a = await send<Answer>("orders/" + order.name, dryRun(order, { ...choices, ...change }))
    if (mine === previews.current) setStage("ok" in a ? { is: "previewed", plan: a.ok } : { is: "impossible", refusal: a.refused })
  }

  function previewAgain(why: string) {
    setSetback(why)
    setAccepted(false)
    outcome.current?.focus()
    void preview({ force: false }) // force was chosen for the earlier situation
  }

  async function confirm(plan: Answer) {
    const mine = previews.current
    setSetback("")
    setStage({ is: "sent", plan })
    outcome.current?.focus() // the button is disabled now
    const a = await send<Answer>("orders/" + order.name, confirmation(order, choices, plan))
    if (mine !== previews.current) return
    if ("ok" in a) {
      if (!a.ok.failover) dialog.current?.close() // otherwise the result arrives with the master's failovers
    } else if (["", "UNKNOWN_OUTCOME"].includes(a.refused.reason)) setStage({ is: "unanswered", plan, error: a.refused.error })
    else previewAgain(`Rejected: ${a.refused.error}.`)
  }

  useLayoutEffect(() => { dialog.current!.showModal(); void preview() }, [])

  const plan = "plan" in stage ? stage.plan : undefined
  const result = failovers.find(f => f.operation_id === plan?.operation_id)
  useEffect(() => {
    if (result?.switched) {
      dialog.current?.close()
      document.getElementById("failovers")?.scrollIntoView({ behavior: "smooth" }) // the failover's steps appear there
    } else if (result && !isOpen(result)) {
      previewAgain(`The ${kindOf(result)} to ${at(result.to)} was ${word(result.outcome, "FAILOVER_OUTCOME_")}: ${result.end_reason}.`)
    }
  }, [result?.switched, result?.outcome])

  // The node would refuse an outdated preview, but the user should not have to confirm one to find out.
  const replaced = stage.is === "previewed" && !!stage.plan.failover && at(stage.plan.failover.from) !== at(m.address)
  useEffect(() => {
    if (replaced) previewAgain(`The master is now ${at(m.address)}; nothing was changed by this dialog.`)
  }, [at(m.address)])

  const running = stage.is === "sent" || !!result
  // A request for the current master does nothing now, but would start a failover if the master changed first.
  const pointless = order.promotes && !plan?.failover
  const ready = !!plan && !pointless && !running && accepted && !replaced && !live.lost
  const offersForce = choices.force || stage.is === "impossible" && stage.refusal.reason === order.force?.refusal
  return <dialog ref={dialog} onClose={leave} aria-labelledby="order">
    <form onSubmit={e => { e.preventDefault(); if (ready) void confirm(plan) }}>
      <h2 id="order">{order.title}: {m.name}</h2>
      {order.promotes && <ReplicaChoice m={m} value={choices.to} disabled={running} onChange={to => preview({ to })} />}
      {order.lasts && <>
        <label>Reason (shown to other operators) <input value={choices.reason} onInput={e => choose({ reason: e.currentTarget.value })} maxLength={200} /></label>
        <label>Duration <select value={choices.durationMs} onChange={e => choose({ durationMs: e.currentTarget.value })}>
          {durations.map(([name, hours]) => <option key={name} value={hours * 3_600_000}>{name}</option>)}
        </select></label>
      </>}
      {order.force && offersForce && <label class="check">
        <input type="checkbox" checked={choices.force} disabled={running} onChange={e => preview({ force: e.currentTarget.checked })} /> {order.force.text}</label>}
      <div ref={outcome} tabIndex={-1} aria-live="polite">
        {setback && <p class="error">{setback}</p>}
        {stage.is === "checking" && <p class="dim">Checking what this action would do…</p>}
        {stage.is === "impossible" && <p>Not possible now: {stage.refusal.error}.</p>}
        {plan && <p>{order.says(plan, m)}</p>}
        {plan?.warnings?.map(w => <p key={w}>{w}</p>)}
        {running ? <p class="dim">In progress. Closing this dialog does not stop it.</p>
          : stage.is === "unanswered" && <p class="error">The outcome is unknown: {stage.error}. It is safe to confirm again.</p>}
        {replaced && <p class="error">This node reports {at(m.address)} as the master.</p>}
        {live.lost && <p class="error">This page is not connected.</p>}
      </div>
      {plan && setback && <label class="check">
        <input type="checkbox" checked={accepted} onChange={e => setAccepted(e.currentTarget.checked)} /> Continue with this new preview</label>}
      <p>
        <button class="primary" disabled={!ready}>{order.title}</button>{" "}
        <button type="button" onClick={() => dialog.current!.close()}>{running || stage.is === "unanswered" ? "Close" : "Cancel"}</button>{" "}
        {(stage.is === "impossible" || replaced) && <button type="button" onClick={() => { outcome.current?.focus(); void preview() }}>Check again</button>}
      </p>
    </form>
  </dialog>
}

interface ChoiceProps { m: Master; value: Address | undefined; disabled: boolean; onChange: (to: Address | undefined) => void }

/** Offers the replicas of a master, each with its lag. */
function ReplicaChoice({ m, value, disabled, onChange }: ChoiceProps) {
  const replicas = m.instances.map(i => i.address).filter(a => at(a) !== at(m.address))
  // The chosen replica stays in the list if it has become the master or was removed.
  const offered = !value || replicas.some(a => at(a) === at(value)) ? replicas : [...replicas, value]
  const lag = (a: Address) => {
    const behind = live.explanation?.candidates.find(c => at(c.address) === at(a))?.behind_bytes ?? 0
    return behind > 0 ? ` (${bytes(behind)} behind)` : ""
  }
  return <label>New master <select value={at(value ?? null)} disabled={disabled} onChange={e => onChange(offered.find(a => at(a) === e.currentTarget.value))}>
    <option value="">the best of {count(replicas.length, "replica")}</option>
    {offered.map(a => <option key={at(a)} value={at(a)}>{at(a)}{lag(a)}</option>)}
  </select></label>
}
