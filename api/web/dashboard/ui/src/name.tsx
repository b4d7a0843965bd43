import { masterLink } from "./route"

const tailLength = 12

/** Links to a master from a table. A name that does not fit loses its middle, because shards differ at the end. */
export function MasterName({ name }: { name: string }) {
  const letters = [...name]
  return <a class="shortened" href={masterLink(name)} title={name} aria-label={name}>
    {letters.length <= 1.5 * tailLength ? <span>{name}</span>
      : <><span>{letters.slice(0, -tailLength).join("")}</span><span class="tail">{letters.slice(-tailLength).join("")}</span></>}
  </a>
}
