import { setTimeout as pause } from 'node:timers/promises';
import type { LifeNode } from '../../chaos/life/nodes.js';
import type { Operator } from '../../chaos/life/operator.js';
import { ask, type RestAnswer } from './rest-calls.js';
import type { SeededCluster } from './seeded-cluster.js';
import { isRefused } from './simulated-http.js';
import type { End } from './simulated-process.js';

const TURN_MS_MAX = 1_000;
/** A start and a stop are short, so they are met with many more requests. */
const QUICK_TURN_MS_MAX = 20;
/** During these chores a ready node may refuse writes or answer too late. */
const REFUSING = ['full memory', 'full disks', 'silent node'];

/**
 * A load balancer with one REST caller for each machine, which increments a counter there. It checks that a ready node serves, that it
 * stays ready until it is stopped, and that a stopping node answers each request or refuses it without effect, and is unready by then.
 */
export class Balancer {
  private isStopped = false;
  private readonly callers: Promise<unknown>;

  constructor(
    private readonly operator: Operator,
    private readonly cluster: SeededCluster,
  ) {
    // The last machine belongs to another cluster, which is restored beside this one.
    this.callers = Promise.all(operator.machines.slice(0, -1).map((machine) => this.serve(machine)));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.callers;
  }

  private async serve(machine: LifeNode): Promise<void> {
    const { journal } = this.operator;
    const { simulation } = this.cluster;
    const node = this.cluster.node(machine.name);
    // After a write whose outcome is unknown, the caller takes a new key.
    let [key, count] = [0, 0];
    while (!this.isStopped) {
      const { process } = node;
      if (!node.running || (await machine.whyUnready()) !== null) {
        await pause(simulation.upTo(4 * QUICK_TURN_MS_MAX));
        continue;
      }
      while (!this.isStopped && process!.end === null) {
        const choreAtStart = journal.chore;
        const answer = await increment(
          machine,
          `${machine.name}-${key}`,
          node.isStopping && simulation.pick([true, false]),
        );
        const reason = await machine.whyUnready();
        const chores = [choreAtStart, journal.chore];
        const isLeaving = machine.isEndExpected || process!.end !== null;
        if (reason !== null && !isLeaving && !chores.includes('silent node'))
          journal.problem(`a node that was ready is no longer: ${reason}`);
        const outcome = outcomeOf(answer, process!.end);
        const what = typeof answer === 'string' ? answer : answer.text;
        if (typeof outcome === 'number') {
          journal.count('calls', 'write by REST');
          if (outcome !== ++count) journal.problem(`increment ${count} at ${machine.name} gives ${outcome}`);
        } else if (process!.end !== 'SIGKILL' && !chores.some((chore) => REFUSING.includes(chore))) {
          if (outcome === 'unknown') journal.problem(`${machine.name} leaves a write in doubt: ${what}`);
          if (reason === null && process!.end === null)
            journal.problem(`${machine.name} is ready, and refuses: ${what}`);
        }
        if (outcome === 'unknown') [key, count] = [key + 1, 0];
        const untilMs = performance.now() + simulation.upTo(TURN_MS_MAX);
        do await pause(simulation.upTo(QUICK_TURN_MS_MAX));
        while (performance.now() < untilMs && !node.isStopping);
      }
    }
    const last = await ask(this.operator.nodes[0], `/v1/views/counters/entries/${machine.name}-${key}`);
    if ((last.status === 404 ? 0 : Number(last.text)) !== count)
      journal.problem(`${machine.name} has answered ${count} increments, and its counter has ${last.text}`);
  }
}

type Answer = RestAnswer<{ result: number; results?: { result: number }[] }> | 'refused' | 'cut off';

/** A transaction across topics takes several steps, so a stop meets it far more often than a single command. */
const increment = (machine: LifeNode, key: string, isTransaction: boolean): Promise<Answer> => {
  const commands = ['counters', 'default'].map((topic) => ({ topic, key, op: { name: 'incrby', args: [1] } }));
  const answer: Promise<Answer> = isTransaction
    ? ask(machine, '/v1/transactions', { body: { commands } })
    : ask(machine, `/v1/views/counters/entries/${key}/commands`, { body: { op: 'incrby', args: [1] } });
  return answer.catch((error: unknown) => (isRefused(error) ? 'refused' : 'cut off'));
};

const outcomeOf = (answer: Answer, end: End | null): number | 'rejected' | 'unknown' => {
  // A request can arrive too late even for its refusal. The counter then shows whether it had no effect.
  if (typeof answer === 'string') return answer === 'refused' || end === 0 ? 'rejected' : 'unknown';
  if (answer.status === 200) return (answer.json.results?.[0] ?? answer.json).result;
  return answer.json.outcome === 'rejected' ? 'rejected' : 'unknown';
};
