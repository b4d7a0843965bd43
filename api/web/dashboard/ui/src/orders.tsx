// The commands that the page offers, and the text of their previews.
import { openDialog } from "./dialog"
import { live } from "./live"
import { chosen, type Answer, type Order } from "./request"
import { promiseWarning } from "./sync"
import type { Failover, Instance, Master } from "./types"
import { at, bytes, span } from "./format"

/** Shows the commands for a master, or why none are available. */
export function MasterOrders({ m }: { m: Master }) {
  const who = live.overview?.who
  if (!who) return null
  if (!who.user) return who.login ? null : <p class="dim">Read-only. To switch over, fail over or pause from this page, create a user with a password and log in.</p>
  if (who.may.length === 0) return <p class="dim">User {who.user} has read-only access.</p>
  const request = { name: m.name }
  return <Buttons orders={[
    { name: "switchover", title: "Switch over", request, promotes: true, says: describeSwitchover },
    {
      name: "failover", title: "Fail over", request, promotes: true, says: describeFailover,
      force: { refusal: "MASTER_HEALTHY", text: "Force: fail over even though the master is up. Unreplicated writes will be lost." },
    },
    m.pause ? { name: "resume", title: "Resume", request, says: () => "Automatic failover will be enabled again for this master." }
      : { name: "pause", title: "Pause", request, lasts: true, says: () => "The cluster will keep monitoring this master, but will not fail it over until you resume it or the pause expires." },
  ]} />
}

const alreadyMaster = "Nothing will change: this instance is already the master."

/** Names the new and the old master, and reports the lag of the new one. */
function describeMove(f: Failover): string {
  const behind = chosen(f)?.behind_bytes ?? -1
  const lag = behind < 0 ? " Its replication lag is unknown." : behind > 0 ? ` It is ${bytes(behind)} behind the master.` : ""
  return `${at(f.to)} will replace ${at(f.from)} as the master.${lag}`
}

function describeSwitchover({ failover: f, expected_pause_ms: pause }: Answer): string {
  if (!f) return alreadyMaster
  const lags = chosen(f)?.behind_bytes !== 0
  const duration = lags ? "until it has caught up" : pause && pause >= 10 ? `for about ${span(pause)}` : "for a few milliseconds"
  return `${describeMove(f)} Writes are paused ${duration}, and none are lost. If the switchover takes longer than 5 s, it is rolled back.`
}

function describeFailover({ failover: f }: Answer, m: Master): string {
  if (!f) return alreadyMaster
  const objection = chosen(f)?.detail
  const loss = m.instances.some(i => i.quarantine && at(i.address) === at(f.to))
    ? " The new master is quarantined: its data will replace the data on the current master and the replicas. All writes that it is missing will be permanently lost."
    : " Unreplicated writes will be lost." + (objection ? ` The replica is normally not eligible: ${objection}.` : "")
  return describeMove(f) + loss + promiseWarning(m, f)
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

/** Shows a button for each command that the user may run. The buttons have no keys, so Pause keeps the focus when it becomes Resume. */
function Buttons({ orders }: { orders: Order[] }) {
  const may = orders.filter(o => live.overview?.who.may.includes(o.name))
  return may.length === 0 ? null : <div class="orders">{may.map(o => <button onClick={() => openDialog(o)}>{o.title}…</button>)}</div>
}
