import { Type } from 'typebox';
import { Recovery, StopVerdict, integer, object, ref, string, type Cluster } from '#api';
import { isCutOff, type ClusterAdmin, type ClusterDescription } from '#command-log';
import {
  FIRST_PROGRAM,
  PROBLEM_KINDS,
  TidelineError,
  asNodeId,
  isProblemCode,
  isReservedName,
  toTidelineError,
  disclosedJson,
  type NodeId,
  type ClusterProblem,
} from '#kernel';
import { checkPartition } from '#view-reads';
import type { ClusterStatus } from '#wire';
import type { User } from '../access/user.js';
import { json } from '../json/answer-schemas.js';
import { parameters, text as textParameter, wholeNumber } from '../json/request-schema.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { operation, type Answer } from './operation.js';

const NODE_ID_MAX = 2 ** 31 - 1;
const described = { 200: json('The cluster', ref('Cluster')) };
const recorded = { 202: json('Accepted; GET /v1/cluster shows the progress', ref('Cluster')) };

/** Operations that describe the cluster and manage its nodes. */
export const clusterOperations = ({
  administration,
  groups,
  topics,
  ownNode,
  unreportedProblems,
}: ProtocolServices) => {
  const describe = async (user: User): Promise<Answer> => {
    const cluster = administration.cluster(user, 'monitor');
    const [status, ...more] = await Promise.all([
      statusOf(cluster),
      administration.projectionProblems(),
      groups.problems(),
      [...unreportedProblems].flatMap((source) => source().map(({ code, detail }) => ({ code, detail }))),
    ]);
    const json = statusToJson({ ...status, problems: [...status.problems, ...more.flat()] }, cluster.describe());
    return { json: disclosedJson(json, user.mayRead) };
  };
  const change = async (user: User, text: string, wish: 'stay' | 'drain' | 'remove' | 'replace'): Promise<Answer> => {
    const { controller } = administration.cluster(user, 'admin');
    await controller.changeNode({ node: nodeOf(text), wish });
    return describe(user);
  };
  return [
    operation({
      id: 'describeCluster',
      route: 'GET /v1/cluster',
      summary: 'Returns the nodes, partition leaders and problems, as reported by the nodes in the last few seconds',
      answers: described,
      run: (_asked, { user }) => describe(user),
    }),
    operation({
      id: 'alterCluster',
      route: 'PATCH /v1/cluster',
      summary: 'Changes settings of the cluster',
      body: parameters(
        {
          replaceAfterMs: wholeNumber(
            'How long a node may be unreachable before its replicas are replaced, in milliseconds; 0: never',
          ),
          moveRateBytes: wholeNumber('Maximum bytes per second that a node receives for replica moves; 0: unlimited'),
          home: textParameter('Region of the voting replicas, unless a topic sets its own'),
        },
        { minProperties: 1 },
      ),
      answers: described,
      run: async ({ replaceAfterMs = null, moveRateBytes = null, home = null }, { user }) => {
        await administration.cluster(user, 'admin').controller.alter({ replaceAfterMs, moveRateBytes, home });
        return describe(user);
      },
    }),
    operation({
      id: 'showJoinSecret',
      route: 'GET /v1/cluster/join-secret',
      summary: 'Returns the secret that a new node needs to join; it grants full access to the cluster',
      answers: {
        200: json(
          "The secret, to be stored as the first line of the new node's join-secret-file",
          object({ secret: string }),
        ),
      },
      run: (_asked, { user }) => ({ json: { secret: administration.joinSecret(user) }, isSecret: true }),
    }),
    operation({
      id: 'mayStopNode',
      route: 'GET /v1/cluster/members/:node/may-stop',
      summary:
        'Tells whether every partition would keep a majority and every view a host if this node (or `self`) stopped now',
      answers: {
        200: json('The verdict, the reasons against a stop, and what only this node has', StopVerdict),
      },
      run: async ({ node: text }, { user }) => ({
        json: await verdictOf(administration.cluster(user, 'monitor'), text === 'self' ? ownNode : nodeOf(text)),
      }),
    }),
    operation({
      id: 'drainNode',
      route: 'PUT /v1/cluster/members/:node',
      summary: "Moves a node's replicas to other nodes (draining), or undoes that (up); the node stays in the cluster",
      body: parameters({ state: Type.Enum(['draining', 'up']) }),
      answers: recorded,
      run: ({ node, state }, { user }) => change(user, node, state === 'up' ? 'stay' : 'drain'),
    }),
    operation({
      id: 'removeNode',
      route: 'DELETE /v1/cluster/members/:node',
      summary: "Moves a node's replicas to other nodes, then removes it from the cluster; its id is never reused",
      answers: recorded,
      run: ({ node }, { user }) => change(user, node, 'remove'),
    }),
    operation({
      id: 'replaceNode',
      route: 'POST /v1/cluster/members/:node/replace',
      summary:
        'Gives up a node whose disk is lost, and rebuilds its replicas on other nodes now; its id is never reused',
      answers: recorded,
      run: ({ node }, { user }) => change(user, node, 'replace'),
    }),
    operation({
      id: 'recoverCluster',
      route: 'POST /v1/cluster/recover',
      summary:
        'Continues without a permanently lost region; without the cluster id, this is a dry run that reports what would remain',
      body: parameters({
        lost: Type.String({ description: 'The lost region; the request fails if any of its nodes responds' }),
        id: textParameter('The cluster id, as confirmation; omit it for a dry run'),
        without: Type.Optional(
          Type.Array(Type.Integer({ minimum: 1, maximum: NODE_ID_MAX }), {
            description: 'Nodes in other regions that may also be given up if they do not respond',
          }),
        ),
      }),
      answers: {
        200: json(
          'The new home region, the remaining nodes, the nodes given up, and the partitions with no replica left',
          Recovery,
        ),
      },
      run: async ({ lost, id = null, without = [] }, { user }) => ({
        json: (await administration
          .cluster(user, 'admin')
          .recover({ lost, id, without: without.map(asNodeId) })) satisfies Recovery,
      }),
    }),
    operation({
      id: 'transferLeadership',
      route: 'POST /v1/cluster/partitions/:topic/:partition/leader',
      summary: 'Transfers leadership of a partition to a node; responds once that node leads',
      body: parameters({ node: Type.Integer({ minimum: 1, maximum: NODE_ID_MAX }) }),
      answers: { 200: json('The node is the leader', object({ topic: string, partition: integer, leader: integer })) },
      run: async ({ topic: name, partition: text, node }, { user }) => {
        const cluster = administration.cluster(user, 'admin');
        const topic = await topics.topic(name);
        if (!/^\d{1,4}$/.test(text))
          throw new TidelineError('unknown-partition', `a partition is a number, not ${text.slice(0, 80)}`);
        const partition = Number(text);
        checkPartition(topic, partition);
        await cluster.transferLeadership({ topic: topic.name, partition }, asNodeId(node));
        return { json: { topic: topic.name, partition, leader: node } };
      },
    }),
  ];
};

const nodeOf = (text: string): NodeId => {
  if (/^[1-9]\d{0,4}$/.test(text)) return asNodeId(Number(text));
  throw new TidelineError('not-a-member', `a node is a number, not ${text.slice(0, 80)}`);
};

/** Errors: `not-a-member` · `unsupported-version` while a node of 0.3.0 or earlier leads the metadata */
const verdictOf = async ({ controller }: ClusterAdmin, node: NodeId | null): Promise<StopVerdict> => {
  if (node === null) return { node, mayStop: true, reasons: [], unavailable: [] };
  const { reasons, unavailable } = await controller.mayStop({ node }).catch((thrown: unknown) => {
    const error = toTidelineError(thrown);
    if (error.code === 'unsupported-version')
      throw new TidelineError(
        error.code,
        'the node that leads the metadata runs a release before 0.4.0: tideline cluster may-stop answers meanwhile',
      );
    if (!error.retriable) throw error;
    return { reasons: [`the leader of the metadata does not answer: ${error.message}`], unavailable: [] };
  });
  return { node, mayStop: reasons.length === 0, reasons, unavailable };
};

/** Returns the cluster's status from the leader of group 0, or from the connected node's own knowledge if there is no leader. */
const statusOf = async (cluster: ClusterAdmin): Promise<ClusterStatus> => {
  try {
    const status = await cluster.controller.status();
    return { ...status, node: cluster.describe().node };
  } catch (thrown) {
    if (!toTidelineError(thrown).retriable) throw thrown;
    await cluster.refresh();
    return statusWithoutLeader(cluster.describe());
  }
};

const CUT_OFF: ClusterProblem = {
  code: 'region-cut-off',
  detail:
    'no node of another region answers: topics whose home is elsewhere take stale and session reads here, but no writes and no linearizable reads. ' +
    'This heals by itself with the network; if a region is lost for good: tideline cluster recover --lost REGION',
};

const SALVAGE =
  '; if most disks are lost for good, stop this node and make its disk a new cluster: tideline salvage --data-dir DIR';

const statusWithoutLeader = (description: ClusterDescription): ClusterStatus => {
  const { clusterId, node, nodes, topics } = description;
  const partitions = topics.flatMap((topic) => topic.partitions);
  const away = nodes.filter(({ alive }) => !alive).map(({ id }) => id);
  const start = away.length > 0 ? `: start node ${away.join(' or ')}` : '';
  return {
    id: clusterId,
    node,
    nodes: nodes.map(({ id, addresses, region, alive }) => ({
      id,
      addresses,
      region,
      zone: '',
      state: alive ? 'up' : 'away',
      since: null,
      leads: partitions.filter(({ leader }) => leader === id).length,
      copies: partitions.filter(({ replicas, learners }) => replicas.includes(id) || learners.includes(id)).length,
      viewBytes: null,
      memory: null,
      disk: null,
      fullInDays: null,
    })),
    topics: topics.map(({ name, copies, partitions: of }) => ({
      name,
      copies,
      partitions: of.map(({ partition, leader, replicas, learners }) => {
        return { partition, leader, replicas, learners, hosts: [], ends: [] };
      }),
    })),
    moves: [],
    problems: [
      {
        code: 'no-leader',
        detail: `the metadata have no leader, so topics and settings cannot change, and this status shows only what one node sees${start}${away.length > 0 ? SALVAGE : ''}`,
      },
      ...(isCutOff(description) ? [CUT_OFF] : []),
    ],
    events: [],
    replaceAfterMs: null,
    moveRateBytes: null,
    home: '',
    regions: [],
  };
};

/** A code that only a later release knows has no section on this node's page, and so gets no link. */
const problemToJson = ({ code, detail }: ClusterProblem): Cluster['problems'][number] => ({
  code,
  detail,
  ...(PROBLEM_KINDS[code] === 'warning' && { isWarning: true }),
  ...(isProblemCode(code) && { help: `/troubleshooting#${code}` }),
});

/** Versions come from the node's own description, because an older leader of group 0 does not collect them. */
const statusToJson = (
  { nodes, topics, events, home, lastBackupAt, intakes, problems, ...status }: ClusterStatus,
  { level, nodes: described }: ClusterDescription,
): Cluster => ({
  ...status,
  home: home === '' ? null : home,
  ...(lastBackupAt !== undefined && { lastBackupAt: lastBackupAt === 0 ? null : new Date(lastBackupAt).toISOString() }),
  level,
  nodes: nodes.map(({ since, ...node }) => ({
    ...node,
    // The status leaves out the nodes that are gone.
    state: node.state as Exclude<typeof node.state, 'gone'>,
    version: (described.find(({ id }) => id === node.id)?.program ?? FIRST_PROGRAM).version,
    since: since === null ? null : new Date(since).toISOString(),
  })),
  topics: topics.filter(({ name }) => !isReservedName(name)),
  ...(intakes && { intakes: intakes.map(({ node, status: report }) => ({ node, ...report })) }),
  problems: problems.map(problemToJson),
  events: events.map(({ at, ...event }) => ({ at: new Date(at).toISOString(), ...event })),
});
