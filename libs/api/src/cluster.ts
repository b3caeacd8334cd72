import type { Intake, Outlet } from './intakes.js';

/** Bytes of a disk, or of the memory that views may fill. */
export interface Room {
  readonly free: number;
  readonly size: number;
}

export interface ClusterNode {
  readonly id: number;
  readonly state: string;
  readonly since: string | null;
  readonly region: string;
  readonly zone: string;
  readonly addresses: Readonly<Record<string, string>>;
  readonly leads: number;
  readonly copies: number;
  readonly viewBytes: number | null;
  readonly memory: Room | null;
  readonly disk: Room | null;
  readonly fullInDays: number | null;
  readonly version: string;
}

export interface Cluster {
  readonly id: string;
  /** The level that all nodes understand. */
  readonly level: number;
  /** The id of the node that answered. */
  readonly node: number;
  readonly nodes: readonly ClusterNode[];
  readonly home: string | null;
  /** The home region is first. The list is empty if all nodes are in one region. */
  readonly regions: readonly {
    readonly region: string;
    readonly nodes: number;
    readonly rttMs: number | null;
    readonly behindMs: number | null;
  }[];
  readonly topics: readonly {
    readonly name: string;
    readonly copies: number;
    readonly partitions: readonly {
      readonly partition: number;
      readonly leader: number;
      readonly replicas: readonly number[];
      readonly learners: readonly number[];
      readonly hosts: readonly number[];
      readonly ends: readonly { readonly node: number; readonly offset: number; readonly bytes?: number }[];
    }[];
  }[];
  /** The time of the last complete backup; null if there is none, absent if it is not known. */
  readonly lastBackupAt?: string | null;
  /** The topics that gain partitions; absent if there is none. */
  readonly splits?: readonly {
    readonly topic: string;
    readonly from: number;
    readonly to: number;
    readonly percent: number;
    readonly waitsFor: string;
  }[];
  /** The streams that go on in version `to`, while `nodes` still have the version `from`. Absent if there are none. */
  readonly handovers?: readonly {
    readonly view: string;
    readonly from: number;
    readonly to: number;
    readonly nodes: readonly number[];
  }[];
  /** Absent if no node runs an intake. */
  readonly intakes?: readonly Intake[];
  /** Absent unless a topic fills a table or is published to Kafka. */
  readonly outlets?: readonly Outlet[];
  readonly moves: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly from: number | null;
    readonly to: number | null;
    readonly percent: number;
  }[];
  /** A warning names a danger, while everything works. */
  readonly problems: readonly {
    readonly code: string;
    readonly detail: string;
    readonly isWarning?: true;
    /** The path at which the answering node explains the problem. */
    readonly help?: string;
  }[];
  /** The newest event is first. */
  readonly events: readonly { readonly at: string; readonly code: string; readonly detail: string }[];
}

/** Whether the cluster would go on without a node. */
export interface StopVerdict {
  /** Null for a separate gateway, which is no member. */
  readonly node: number | null;
  readonly mayStop: boolean;
  /** Why the node should not stop yet. */
  readonly reasons: readonly string[];
  /** The partitions and views that only this node has. They are unavailable while it is stopped. */
  readonly unavailable: readonly string[];
}

/** The plan or the result of a recovery from a lost region. */
export interface Recovery {
  readonly home: string;
  readonly nodes: readonly number[];
  readonly givenUp: readonly number[];
  readonly lost: readonly string[];
}

/** A node's metrics of the last hour. */
export interface NodeHistory {
  /** The id is null for a gateway that runs as a process of its own. */
  readonly node: number | null;
  readonly stepMs: number;
  /** The time of the newest values. */
  readonly at: string;
  readonly series: readonly {
    readonly name: string;
    /** The topic, view or group; null: the whole node. */
    readonly of: string | null;
    /** The values, oldest first; null for a step without a value. */
    readonly values: readonly (number | null)[];
  }[];
}
