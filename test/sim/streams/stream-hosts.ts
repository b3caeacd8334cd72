import { viewOfStream } from '#kernel';
import type { StreamProjection } from '#views';
import { topicOf } from '../scenarios/split-steps.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import type { StreamOperator, StreamRoute } from './stream-operator.js';

const POLL_MS = 500;
const SETTLE_MS = 60_000;
/** The time in which healthy streams work off their backlog. */
export const ARRIVAL_MS = 30_000;

/** Looks at the streams of a deployment on all hosts, and waits for them. */
export class StreamHosts {
  constructor(
    private readonly world: World,
    private readonly operator: StreamOperator,
  ) {}

  get areServed(): boolean {
    return this.operator.deployment.routes.every((route) => this.of(route) !== null);
  }

  /** Waits until the last version serves everywhere, and all splits have ended. */
  settle(): void {
    this.within(SETTLE_MS, 72, () =>
      this.operator.isAtRest && this.areServed ? '' : 'a release or a split does not end',
    );
  }

  /** Lets time pass until there is no problem. */
  within(ms: number, invariant: number, problemNow: () => string): void {
    const { world } = this;
    const untilMs = world.queue.now + ms;
    for (let problem = problemNow(); problem !== ''; problem = problemNow()) {
      must(world.queue.now < untilMs, invariant, () => `${problem}\n${this.described()}`);
      world.run(POLL_MS);
    }
  }

  /** Returns the hosts of each partition, or null unless all of them serve the last version. */
  of({ name, source }: StreamRoute): StreamProjection[][] | null {
    const { world, operator } = this;
    const usable = world.machines.filter(({ unusable }) => unusable === null);
    const partitions = topicOf(world, source)?.partitions.map((group, partition) =>
      usable
        .filter(({ id }) => world.topicFolders.hosts(group).includes(id))
        .map(({ views }) => views?.hosted.find(viewOfStream(name))?.partitions[partition]?.stream),
    );
    const isLive = (stream?: StreamProjection | null): boolean =>
      stream?.definition.version === operator.version && stream.halt === null;
    const isServed = partitions?.every((hosts) => hosts.length > 0 && hosts.every(isLive)) === true;
    return isServed ? (partitions as StreamProjection[][]) : null;
  }

  private described(): string {
    const lines = this.world.up.flatMap(({ id, views }) => [
      ...(views?.hosted.problems ?? []).map(({ detail }) => `  node ${id}: ${detail}`),
      ...[...(views?.hosted.values() ?? [])].flatMap(({ name, partitions }) =>
        partitions.flatMap((hosted) =>
          hosted?.stream
            ? `  node ${id}: ${name}, partition ${hosted.partition} has applied ${hosted.view.offset}, and sent ${hosted.stream.sentOffset}`
            : [],
        ),
      ),
    ]);
    return lines.join('\n');
  }
}
