import type { Chart } from './parts/charts';

const RECORDS: Chart = {
  title: 'Records/s',
  lines: [
    { name: 'recordsIn', label: 'in' },
    { name: 'recordsOut', label: 'out' },
  ],
};

const latency = (title: string, p50: 'writeP50' | 'readP50', p99: 'writeP99' | 'readP99'): Chart => ({
  title,
  lines: [
    { name: p99, label: 'p99' },
    { name: p50, label: 'p50' },
  ],
});

const chartsWith = (special: Chart): readonly Chart[] => [
  RECORDS,
  {
    title: 'Requests/s',
    lines: [
      { name: 'writes', label: 'writes' },
      { name: 'reads', label: 'reads' },
    ],
  },
  latency('Writes, ms', 'writeP50', 'writeP99'),
  latency('Reads, ms', 'readP50', 'readP99'),
  {
    title: 'Lag',
    lines: [
      { name: 'viewLag', label: 'views' },
      { name: 'groupLag', label: 'groups' },
    ],
  },
  special,
  { title: 'Memory', areBytes: true, lines: [{ name: 'memory', label: 'used' }] },
  { title: 'Disk', areBytes: true, lines: [{ name: 'diskFree', label: 'free' }] },
];

export const OVERVIEW_CHARTS = chartsWith({
  title: 'Expired/s',
  lines: [{ name: 'expiredInTopics', label: 'in topics' }],
});
export const NODE_CHARTS = chartsWith({ title: 'Partitions', lines: [{ name: 'leaders', label: 'led' }] });

const lag = (line: Chart['lines'][number]): Chart => ({ title: 'Lag', lines: [line] });

export const topicCharts = (topic: string, hasView: boolean): readonly Chart[] => [
  { ...RECORDS, lines: RECORDS.lines.map((line) => ({ ...line, of: topic })) },
  ...(hasView ? [lag({ name: 'viewLag', of: topic, label: 'view' })] : []),
];

export const groupCharts = (group: string): readonly Chart[] => [lag({ name: 'groupLag', of: group, label: 'group' })];
