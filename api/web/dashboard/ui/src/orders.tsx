import { useEffect, useRef, useState } from "preact/hooks"
import { live, send } from "./live"
import { promiseWarning } from "./sync"
import type { Address, Failover, Instance, Master, Refusal } from "./types"
import { at, count } from "./format"

/** A command, with its request and the options that the user can choose. */
interface Order {
  name: string
  title: string
  request: Record<string, unknown>
  /** The fields of the form: the replica to promote, or a duration and a reason. */
  to?: Address[]
  lasts?: boolean
  /** Describes the force option, which is offered if the command is refused for this reason. */
  force?: { refusal: string; text: string }
  /** Describes the effect of the command, based on the node's response to a dry run. */
  says: (answer: Answer) => string
}

interface Answer { changed: boolean; failover?: Failover | null; warnings?: string[] }

/** Shows the commands for a master, or why none are available. */
export function MasterOrders({ m }: { m: Master }) {
  const who = live.overview?.who
  if (!who) return null
  if (!who.user) return who.login ? null : <p class="dim">Read-only. To switch over, fail over or pause from this page, create a user with a password and log in.</p>
  if (who.may.length === 0) return <p class="dim">User {who.user} has read-only access.</p>
  const request = { name: m.name }
  const to = m.instances.map(i => i.address).filter(a => at(a) !== at(m.address))
  const moves = (a: Answer) => a.failover ? `${at(a.failover.to)} will replace ${at(a.failover.from)} as the master.` : "Nothing will change: this instance is already the master."
  return <Buttons orders={[
    {
      name: "switchover", title: "Switch over", request, to,
      says: a => moves(a) + (a.failover ? " Writes are paused for a few milliseconds, and none are lost. If the switchover takes longer than 5 s, it is rolled back." : ""),
    },
    {
      name: "failover", title: "Fail over", request, to, 
      force: { refusal: "MASTER_HEALTHY", text: "Force: fail over even though the master is up. Unreplicated writes will be lost." },
      says: a => moves(a) + (m.instances.some(i => i.quarantine && a.failover && at(i.address) === at(a.failover.to))
        ? " The new master is quarantined: its data will replace the data on the current master and the replicas. All writes that it is missing will be permanently lost."
        : " Unreplicated writes will be lost.") + promiseWarning(m, a.failover),
    },
    m.pause ? { name: "resume", title: "Resume", request, says: () => "Automatic failover will be enabled again for this master." }
      : { name: "pause", title: "Pause", request, lasts: true, says: () => "The cluster will keep monitoring this master, but will not fail it over until you resume it or the pause expires." },
  ]} />
}

/** Shows the commands for one replica. */
export function ReplicaOrders({ i }: { i: Instance }) {
  const request = { instance: i.address }
  return <Buttons orders={[i.maintenance
    ? { name: "end-maintenance", title: "End maintenance", request, says: () => `The cluster will manage ${at(i.address)} again and may promote it.` }
    : {
      name: "start-maintenance", title: "Maintenance", request, lasts: true, force: { refusal: "LAST_REPLICA", text: "Force: continue even though no other replica could be promoted" },
      says: () => `In maintenance mode, ${at(i.address)} will not be promoted, reconfigured or reported.`,
    }]} />
}

/** Shows a button for each command that the user may run. */
function Buttons({ orders }: { orders: Order[] }) {
  const [order, setOrder] = useState<Order | null>(null)
  const may = orders.filter(o => live.overview?.who.may.includes(o.name))
  return <>
    {may.length > 0 && <div class="orders">{may.map(o => <button key={o.name} onClick={() => setOrder(o)}>{o.title}…</button>)}</div>}
    {order && <Dialog order={order} leave={() => setOrder(null)} />}
  </>
}

const durations: [string, number][] = [["no time limit", 0], ["1 hour", 1], ["8 hours", 8], ["1 day", 24], ["7 days", 168]]

/** Shows the effect of a command from a dry run, and sends the command on confirmation. */
function Dialog({ order, leave }: { order: Order; leave: () => void }) {
  const [to, setTo] = useState("")
  const [reason, setReason] = useState("")
  const [duration, setDuration] = useState("0")
  const [force, setForce] = useState(false)
  const [plan, setPlan] = useState<Answer | null>(null)
  const [refused, setRefused] = useState<Refusal & { given: boolean } | null>(null)
  const [sent, setSent] = useState(false)
  const dialog = useRef<HTMLDialogElement>(null)
  const request = () => ({
    ...order.request, ...(order.to && to && { to: order.to.find(a => at(a) === to) }), ...(order.lasts && { reason, durationMs: duration }), ...(force && { force }),
  })
  useEffect(() => { dialog.current!.showModal() }, [])
  useEffect(() => {
    let late = false // set if the response belongs to an earlier choice
    setPlan(null)
    void send<Answer>("orders/" + order.name, { ...request(), validateOnly: true }).then(a => {
      if (late) return
      if ("ok" in a) { setPlan(a.ok); setRefused(null) } else setRefused({ ...a.refused, given: false })
    })
    return () => { late = true }
  }, [to, force])
  const give = async (e: Event) => {
    e.preventDefault()
    setSent(true)
    const a = await send<Answer>("orders/" + order.name, request())
    if ("ok" in a) {
      dialog.current?.close()
      if (order.to) document.getElementById("failovers")?.scrollIntoView({ behavior: "smooth" }) // the failover's steps appear there
    } else { setRefused({ ...a.refused, given: true }); setPlan(null); setSent(false) }
  }
  return <dialog ref={dialog} onClose={leave} aria-labelledby="order">
    <form onSubmit={give}>
      <h2 id="order">{order.title}</h2>
      {order.to && <label>New master <select value={to} onChange={e => setTo(e.currentTarget.value)}>
        <option value="">the best of {count(order.to.length, "replica")}</option>
        {order.to.map(a => <option key={at(a)}>{at(a)}</option>)}
      </select></label>}
      {order.lasts && <>
        <label>Reason (shown to other operators) <input value={reason} onInput={e => setReason(e.currentTarget.value)} maxLength={200} /></label>
        <label>Duration <select value={duration} onChange={e => setDuration(e.currentTarget.value)}>
          {durations.map(([name, hours]) => <option key={name} value={hours * 3_600_000}>{name}</option>)}
        </select></label>
      </>}
      {order.force && (force || refused?.reason === order.force.refusal) && <label class="check">
        <input type="checkbox" checked={force} onChange={e => setForce(e.currentTarget.checked)} /> {order.force.text}</label>}
      <div aria-live="polite">
        {plan && <p>{order.says(plan)}</p>}
        {plan?.warnings?.map(w => <p key={w}>{w}</p>)}
        {refused && (refused.given ? <p class="error">{refused.reason ? `Rejected: ${refused.error}.`
          : `The outcome is unknown: ${refused.error}. Check the current state before you retry.`}</p> : <p>Not possible now: {refused.error}.</p>)}
        {!plan && !refused && <p class="dim">Checking what this action would do…</p>}
      </div>
      <p><button class="primary" disabled={!plan || sent}>{order.title}</button> <button type="button" onClick={() => dialog.current!.close()}>Cancel</button></p>
    </form>
  </dialog>
}
