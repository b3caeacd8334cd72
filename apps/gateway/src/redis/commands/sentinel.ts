import { result } from '#wire';
import type { RedisSession } from '../redis-session.js';
import type { Reply } from '../resp-writer.js';
import { answer, command, fields, list, text, type CommandRows, type PlanOf } from './command.js';
import { subcommands } from './subcommands.js';

/** The description of a master. Its flags tell clients that the node is a master, and that it is up. */
const describeMaster = (name: string, session: RedisSession): Reply => {
  const { host, port } = session.server.sentinel.addressFor(session);
  return fields({
    name: text(name),
    ip: text(host),
    port: text(String(port)),
    flags: text('master'),
    'role-reported': text('master'),
    'num-slaves': text('0'),
    'num-other-sentinels': text('0'),
    quorum: text('1'),
  });
};

/** Other nodes are not listed, because a client that used them as replicas or sentinels would need to learn when they fail. */
const noOtherNodes: PlanOf = ([name], { server }) => {
  server.sentinel.remember(name.toString());
  return answer(result.list([]));
};

export const sentinel: CommandRows = {
  role: command('server', '', () => answer(list([text('master'), result.integer(0), list([])]))),
  sentinel: subcommands('server', {
    'get-master-addr-by-name': [
      'name',
      ([name], session) => {
        const { sentinel: own } = session.server;
        own.remember(name.toString());
        const { host, port } = own.addressFor(session);
        return answer(list([text(host), text(String(port))]));
      },
    ],
    master: ['name', ([name], session) => answer(describeMaster(name.toString(), session))],
    masters: [
      '',
      (_args, session) => answer(list([...session.server.sentinel.names].map((name) => describeMaster(name, session)))),
    ],
    replicas: ['name', noOtherNodes],
    slaves: ['name', noOtherNodes],
    sentinels: ['name', noOtherNodes],
  }),
};
