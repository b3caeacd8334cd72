import { Controller, Delete, Get, HttpCode, Param, Post } from '@nestjs/common';
import { Public, Viewer } from '../auth/auth.guard.js';
import { UserIdPipe } from './user-id.pipe.js';
import { UsersService } from './users.service.js';

@Controller('api/profiles/:username')
export class ProfilesController {
  constructor(private readonly users: UsersService) {}

  @Public()
  @Get()
  async get(@Param('username', UserIdPipe) id: string, @Viewer() viewer?: string) {
    return { profile: await this.users.profile(id, await this.users.followedBy(viewer)) };
  }

  @Post('follow')
  @HttpCode(200)
  async follow(@Param('username', UserIdPipe) id: string, @Viewer() viewer: string) {
    await this.users.follow(viewer, id, true);
    return this.get(id, viewer);
  }

  @Delete('follow')
  async unfollow(@Param('username', UserIdPipe) id: string, @Viewer() viewer: string) {
    await this.users.follow(viewer, id, false);
    return this.get(id, viewer);
  }
}
