import type { TidelineError } from '#kernel';
import type { Entrant } from './round-queue.js';

/** The time in which a gateway reads the range again and sends its next attempt. */
const RESERVED_MS = 500;

/**
 * Lets a cascade through while others keep adding rows to its parent. When a range that the gateway has added fails, the entries that the
 * request writes are reserved for its next attempt. Requests that depend on them wait, as a new row does on its parent.
 */
export class Reservations {
  /** The reserved entries' names, by the requests' idempotency keys. */
  private readonly byKey = new Map<string, { readonly names: ReadonlySet<string>; readonly untilMs: number }>();

  noteFailure({ request: { ranges, idempotencyKey }, plan }: Entrant, { details }: TidelineError, nowMs: number): void {
    if (idempotencyKey === null || ranges?.[details['range'] as number]?.isProvisional !== true) return;
    this.byKey.set(idempotencyKey, { names: new Set(plan.writes), untilMs: nowMs + RESERVED_MS });
  }

  /** A request with a reservation of its own waits for none, so two never wait for each other. */
  holdsBack({ request, plan }: Entrant, nowMs: number): boolean {
    if (this.byKey.size === 0 || this.byKey.has(request.idempotencyKey ?? '')) return false;
    for (const [key, { names, untilMs }] of this.byKey) {
      if (untilMs <= nowMs) this.byKey.delete(key);
      else if (plan.reads.some((name) => names.has(name))) return true;
    }
    return false;
  }

  end({ request }: Entrant): void {
    if (this.byKey.size > 0) this.byKey.delete(request.idempotencyKey ?? '');
  }
}
