import { isDeepStrictEqual } from 'node:util';
import type { Beats, LogTopic } from '#command-log';
import { KAFKA_INTAKE, LEVEL_OF, ProblemLog } from '#kernel';
import type { Beat, NodeProblem, OutletStatus } from '#wire';
import { TopicSender, type SenderParts } from './topic-sender.js';

/** A node that starts may not know its topics and the cluster's level before this many beats are answered. */
const STARTING_ANSWERS = 5;

export interface KafkaOutletsParts extends SenderParts {
  /** The topics of `--kafka-publish`. */
  readonly names: readonly string[];
  readonly beats: Beats;
  readonly warn: (line: string) => void;
}

const shapeOf = (topic: LogTopic | null): unknown => [topic?.id, topic?.partitions, topic?.compaction];

/** The outlets to Kafka on one node. Its beats name the topics of its option, and their answers those that it is to send. */
export class KafkaOutlets {
  private readonly senders = new Map<string, TopicSender>();
  private readonly stopListening: () => void;
  private answers = 0;

  constructor(private readonly parts: KafkaOutletsParts) {
    const { beats } = parts;
    const problemLog = new ProblemLog(parts.warn);
    beats.publisher = this;
    beats.problemSources.add(() => [...this.problems, ...this.reports]);
    this.stopListening = beats.onAnswer(({ sends = [] }) => {
      this.answers++;
      this.send(sends);
      // The counts in a report change all the time, and each change would be a new line.
      const reported = [...this.senders].flatMap(([name, { reports }]) =>
        reports.map(({ code }) => `topic ${name} has the problem ${code}, which tideline cluster status describes`),
      );
      problemLog.update([...this.problems.map(({ detail }) => detail), ...reported]);
    });
  }

  get published(): NonNullable<Beat['published']> {
    return { topics: this.parts.names, needs: [...this.senders.values()].flatMap(({ needs }) => needs) };
  }

  get statuses(): OutletStatus[] {
    return Array.from(this.senders.values(), ({ status }) => status);
  }

  close(): void {
    this.stopListening();
    this.send([]);
  }

  private get problems(): NodeProblem[] {
    return this.parts.names.flatMap((name) => {
      const reason = this.senders.get(name)?.problem ?? this.obstacleTo(name);
      if (reason === null) return [];
      return { code: 'outlet-stopped', view: '', detail: `topic ${name} is not published: ${reason}` };
    });
  }

  private get reports(): NodeProblem[] {
    return [...this.senders.values()].flatMap(({ reports }) => reports);
  }

  private obstacleTo(name: string): string | null {
    const { level, topics } = this.parts.services;
    if (this.answers < STARTING_ANSWERS) return null;
    if (!level.has(LEVEL_OF.publishedTopics)) return 'that begins once all nodes run 0.5.0 or later';
    const topic = topics.known(name);
    if (topic === null) return 'it does not exist. Create it, or take it out of --kafka-publish';
    return topic.intake === KAFKA_INTAKE ? 'it follows Kafka. Take it out of --kafka-publish' : null;
  }

  private send(names: readonly string[]): void {
    const { senders, parts } = this;
    for (const name of parts.names) {
      const topic = names.includes(name) ? parts.services.topics.known(name) : null;
      if (isDeepStrictEqual(shapeOf(topic), shapeOf(senders.get(name)?.topic ?? null))) continue;
      senders.get(name)?.close();
      if (topic === null) senders.delete(name);
      else senders.set(name, new TopicSender(topic, parts));
    }
  }
}
