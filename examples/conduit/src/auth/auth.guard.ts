import type { IncomingMessage } from 'node:http';
import { Injectable, UnauthorizedException, createParamDecorator } from '@nestjs/common';
import type { CanActivate, ExecutionContext } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { Tokens } from './tokens.js';

const requestOf = (context: ExecutionContext) =>
  context.switchToHttp().getRequest<IncomingMessage & { viewer?: string }>();

/** Marks a route that also answers requests without a token. */
export const Public = Reflector.createDecorator<void, boolean>({ transform: () => true });

/** The id of the user who sends the request. On a public route it may be undefined. */
export const Viewer = createParamDecorator((_: unknown, context) => requestOf(context).viewer);

@Injectable()
export class AuthGuard implements CanActivate {
  constructor(
    private readonly reflector: Reflector,
    private readonly tokens: Tokens,
  ) {}

  async canActivate(context: ExecutionContext): Promise<boolean> {
    const request = requestOf(context);
    const { authorization } = request.headers;
    if (!authorization && this.reflector.get(Public, context.getHandler())) return true;
    const token = authorization?.match(/^Token (\S+)$/)?.[1];
    request.viewer = token && (await this.tokens.verify(token));
    if (!request.viewer) throw new UnauthorizedException();
    return true;
  }
}
