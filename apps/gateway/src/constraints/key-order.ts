/** The ends of the writes that are under way for one key. Neither rejects. */
interface Pending {
  readonly lastRound: Promise<unknown> | undefined;
  readonly all: Promise<unknown>;
}

/**
 * Keeps the order in which this gateway has got the writes of a key, although some take a round and others do not. Rounds for one key also
 * wait for one another, so that they do not spoil each other's reads.
 */
export class KeyOrder {
  private readonly pending = new Map<string, Pending>();

  /** Starts a round after all earlier writes of its keys, and a plain write after their earlier rounds. */
  run<Result>(names: readonly string[], isRound: boolean, write: () => Promise<Result>): Promise<Result> {
    const { pending } = this;
    const earlier = new Set(names.flatMap((name) => pending.get(name)?.[isRound ? 'all' : 'lastRound'] ?? []));
    const result = Promise.all(earlier).then(write);
    const ended = Promise.allSettled([result]).then(() => undefined);
    for (const name of new Set(names)) {
      const before = pending.get(name);
      const all = isRound || before === undefined ? ended : before.all.then(() => ended);
      const own = { lastRound: isRound ? ended : before?.lastRound, all };
      pending.set(name, own);
      void all.then(() => pending.get(name) === own && pending.delete(name));
    }
    return result;
  }
}
