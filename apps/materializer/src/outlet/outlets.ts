import { createHash } from 'node:crypto';
import type { OutletSink } from '#kernel';
import { codeOfUpgrade, outletTopicOf, type DeclaredTopic, type DeclaredTopics, type ValueTopic } from '#views';
import type { NodeProblem, OutletStatus } from '#wire';
import { EMPTY, Observable, Subscription, distinctUntilChanged, map, switchMap } from 'rxjs';
import type { Account } from '../memory/accounts.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { TopicOutlet, type OutletDeclaration, type OutletHost } from './topic-outlet.js';

export interface OutletOptions extends Pick<OutletHost, 'cluster' | 'node' | 'warn'> {
  readonly sink: OutletSink;
  readonly declared: DeclaredTopics;
}

const declarationOf = (declared: DeclaredTopic | undefined): OutletDeclaration | null => {
  const topic = declared && outletTopicOf(declared);
  if (!topic) return null;
  const parts = JSON.stringify([topic, codeOfUpgrade(declared).map(String)]);
  const code = createHash('sha256').update(parts).digest('base64url').slice(0, 12);
  return { declared: declared as ValueTopic, topic, code };
};

/** The outlets of the topics that are declared in this process. */
export class Outlets {
  private readonly byTopic = new Map<string, TopicOutlet>();
  private readonly subscription = new Subscription();

  constructor(private readonly host: OutletOptions & OutletHost) {}

  start(): void {
    this.subscription.add(this.host.declared.changes.subscribe((topics) => this.declare(topics)));
  }

  /** Has a partition keep its recent changes from its first batch on, so that this host can resume at another one's position. */
  follow(hosted: HostedPartition): void {
    if (hosted.projection !== null) return;
    const reading = this.host.declared.changes.pipe(
      map((topics) => topics.get(hosted.target.topic)?.postgres?.into !== undefined),
      distinctUntilChanged(),
      switchMap((hasOutlet) => (hasOutlet ? new Observable(() => hosted.recentChanges.read()) : EMPTY)),
    );
    hosted.subscriptions.add(reading.subscribe());
  }

  get statuses(): OutletStatus[] {
    const sink = this.host.sink.kind;
    return [...this.byTopic.values()].flatMap(({ status }) => (status === null ? [] : { ...status, sink }));
  }

  get problems(): NodeProblem[] {
    return [...this.byTopic].flatMap(([name, { problem }]) => {
      const topic = this.host.log.topics.find((each) => each.name === name);
      const lacksView = topic !== undefined && (topic.view.kind !== 'map' || topic.external !== undefined);
      const detail = lacksView
        ? `topic ${name} has no outlet, which needs a topic of this cluster with a view`
        : problem;
      return detail === null ? [] : { code: 'outlet-stopped', view: name, detail };
    });
  }

  get accounts(): Account[] {
    return [...this.byTopic].map(([view, outlet]) => ({
      view,
      count: (tally) => void tally.add('workingState', outlet.bytes, outlet.bytes),
    }));
  }

  close(): void {
    this.subscription.unsubscribe();
    this.declare(new Map());
    this.host.sink.close();
  }

  private declare(topics: ReadonlyMap<string, DeclaredTopic>): void {
    const { byTopic, host } = this;
    for (const name of new Set([...byTopic.keys(), ...topics.keys()])) {
      const [running, declaration] = [byTopic.get(name), declarationOf(topics.get(name))];
      if (declaration !== null && declaration.code === running?.declaration.code) {
        running.declaration = declaration;
        continue;
      }
      running?.close();
      if (declaration === null) byTopic.delete(name);
      else byTopic.set(name, new TopicOutlet(declaration, host.sink.open(declaration.topic), host));
    }
  }
}
