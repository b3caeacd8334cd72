import type { Benchmark } from '../bench.js';
import { appendBatches } from './append-batches.js';
import { application } from './application.js';
import { archiveTurn } from './archive-turn.js';
import { archive } from './archive.js';
import { backup } from './backup.js';
import { bullMq } from './bullmq.js';
import { busyPages } from './busy-pages.js';
import { conditions } from './conditions.js';
import { derived, derivedReads, derivedRebuild } from './derived.js';
import { farCopy } from './far-copy.js';
import { foldEvents } from './fold.js';
import { getNative } from './get-native.js';
import { getRest } from './get-rest.js';
import { growth } from './growth.js';
import { idle } from './idle.js';
import { kafkaConsume, kafkaLatency } from './kafka-consume.js';
import { kafkaFollow } from './kafka-follow.js';
import { kafkaProduce } from './kafka-produce.js';
import { kafkaCommits, kafkaExactlyOnce } from './kafka-transactions.js';
import { kafkaGet, kafkaLoad } from './kafka-views.js';
import { latency } from './latency.js';
import { leaderKill } from './leader-kill.js';
import { memory } from './memory.js';
import { kafkaCreate, start } from './partitions.js';
import { putGrowth } from './put-growth.js';
import { putGrpc } from './put-grpc.js';
import { putDeclared } from './put-declared.js';
import { putNative } from './put-native.js';
import { putRest } from './put-rest.js';
import { putSpread } from './put-spread.js';
import { postgres } from './postgres.js';
import { queries } from './queries.js';
import { quota } from './quota.js';
import { redis } from './redis.js';
import { regions } from './regions.js';
import { replay } from './replay.js';
import { scale } from './scale.js';
import { snapshot } from './snapshot.js';
import { split } from './split.js';
import { streams } from './streams.js';
import { tail } from './tail.js';
import { tpch } from './tpch.js';
import { transfers } from './transfers.js';
import { validation } from './validation.js';
import { viewMap } from './view-map.js';

export const benchmarks: readonly Benchmark[] = [
  putRest,
  getRest,
  putNative,
  putSpread,
  putDeclared,
  getNative,
  putGrpc,
  latency,
  appendBatches,
  kafkaProduce,
  kafkaConsume,
  kafkaLatency,
  kafkaCommits,
  kafkaExactlyOnce,
  redis,
  bullMq,
  tail,
  conditions,
  quota,
  transfers,
  busyPages,
  queries,
  postgres,
  application,
  tpch,
  derived,
  derivedReads,
  derivedRebuild,
  foldEvents,
  streams,
  replay,
  memory,
  viewMap,
  validation,
  archive,
  archiveTurn,
  snapshot,
  backup,
  kafkaLoad,
  kafkaGet,
  kafkaFollow,
  leaderKill,
  regions,
  farCopy,
  putGrowth,
  growth,
  split,
  idle,
  start,
  kafkaCreate,
  scale,
];
