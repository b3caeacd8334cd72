import { Module, type DynamicModule, type InjectionToken, type ModuleMetadata } from '@nestjs/common';
import type { LogPorts } from '#command-log';
import { systemClock } from '#kernel';
import {
  HealthRegistry,
  Metrics,
  MetricsHistory,
  PlatformModule,
  isLoopback,
  joinSecretOf,
  type TidelineOptions,
} from '#platform';
import type { ViewQuery } from '#views';
import { AdminPassword } from './access/admin-password.js';
import { Access } from './access/access.js';
import { SYSTEM_TIME, type GatewayLimits, type GatewayTime } from './service/gateway-options.js';
import { Rejections } from './access/rejections.js';
import type { TokenIssuer } from './access/token-issuer.js';
import { GatewayServices } from './service/gateway-services.js';
import { MeasuredLog } from './service/measured-log.js';
import { UserAdministration } from './access/user-administration.js';
import { Doors } from './doors.js';
import { HttpEndpoint } from './rest/http-endpoint.js';
import { RoutingCheck } from './routing-check.js';

/** Injection tokens of what a gateway stands on: LogPorts and a ViewQuery. */
export const COMMAND_LOG = Symbol('CommandLog');
export const VIEW_QUERY = Symbol('ViewQuery');

/** Where an implementation of a port comes from: given, made, or another module's (which is then among the imports). */
export type PortSource<Port> =
  | { readonly useValue: Port }
  | { readonly useExisting: InjectionToken }
  | { readonly useFactory: (...dependencies: never[]) => Port | Promise<Port>; readonly inject?: InjectionToken[] };

export interface GatewayModuleOptions {
  readonly options: TidelineOptions;
  readonly commandLog: PortSource<LogPorts>;
  readonly viewQuery: PortSource<ViewQuery>;
  /** Modules that export what the sources inject. */
  readonly imports?: ModuleMetadata['imports'];
  /** Beyond what the options say; for tests. */
  readonly limits?: Partial<GatewayLimits>;
  readonly time?: GatewayTime;
}

export const limitsOf = (options: TidelineOptions): Partial<GatewayLimits> => ({
  keyBytesMax: options.keyBytesMax,
  recordBytesMax: options.recordBytesMax,
  requestBytesMax: options.requestBytesMax,
  headerBytesMax: options.headerBytesMax,
  jsonDepthMax: options.jsonDepthMax,
  fetchBytesMax: options.requestBytesMax,
  streamsMax: options.tailSubscribersMax,
  writeTimeoutMs: options.requestTimeoutMs,
  readTimeoutMs: options.requestTimeoutMs,
});

/** The edge of the cluster: REST, streams, Nest TCP and the native protocol over a command log and views, wherever those are. */
@Module({})
export class GatewayModule {
  static forRoot(parts: GatewayModuleOptions): DynamicModule {
    return {
      module: GatewayModule,
      imports: [PlatformModule.forRoot(parts.options), ...(parts.imports ?? [])],
      providers: [
        { provide: COMMAND_LOG, ...parts.commandLog } as never,
        { provide: VIEW_QUERY, ...parts.viewQuery } as never,
        {
          provide: GatewayServices,
          inject: [COMMAND_LOG, VIEW_QUERY, HealthRegistry, Metrics, MetricsHistory],
          useFactory: (
            ports: LogPorts,
            views: ViewQuery,
            health: HealthRegistry,
            metrics: Metrics,
            history: MetricsHistory,
          ) => {
            const routing = new RoutingCheck(ports, systemClock);
            health.register('routing', () => routing.check());
            const limits = { ...limitsOf(parts.options), ...parts.limits };
            const joinSecret = (): string | null => joinSecretOf(parts.options);
            return new GatewayServices({
              ...ports,
              log: new MeasuredLog(ports.log, metrics),
              readSeconds: metrics.histogram('tideline_gateway_read_seconds'),
              history,
              views,
              limits,
              joinSecret,
              ...(parts.time && { time: parts.time }),
            });
          },
        },
        Rejections,
        {
          provide: Access,
          inject: [COMMAND_LOG, Rejections],
          useFactory: async ({ cluster }: LogPorts, rejections: Rejections) =>
            new Access({
              cluster: cluster ?? null,
              time: parts.time ?? SYSTEM_TIME,
              refused: (rejection) => rejections.report(rejection),
              usersRequired: usersRequired(parts.options),
              issuer: await issuerOf(parts, rejections),
            }),
        },
        {
          provide: UserAdministration,
          inject: [COMMAND_LOG, Access],
          useFactory: ({ cluster }: LogPorts, access: Access) =>
            new UserAdministration({ access, cluster: cluster ?? null, clock: systemClock }),
        },
        AdminPassword,
        HttpEndpoint,
        Doors,
      ],
      exports: [GatewayServices, Access, Doors],
    };
  }
}

/** Whoever can reach the node needs credentials, also before there are users. */
const usersRequired = ({ bind, insecure, adminPasswordFile, jwtIssuer }: TidelineOptions): boolean =>
  adminPasswordFile !== null || jwtIssuer !== null || (!isLoopback(bind) && !insecure);

const issuerOf = async (
  { options, time = SYSTEM_TIME }: GatewayModuleOptions,
  rejections: Rejections,
): Promise<TokenIssuer | null> => {
  const { jwtIssuer, jwtAudience, jwtClaim, jwtUser } = options;
  if (jwtIssuer === null) return null;
  // Most nodes start without it, and sooner.
  const { TokenIssuer } = await import('./access/token-issuer.js');
  return new TokenIssuer({ jwtIssuer, jwtAudience, jwtClaim, jwtUser }, time, (rejection) =>
    rejections.report(rejection),
  );
};
