"""Keeps a trial (`watchword restore --trial`) from affecting the live site, or anybody whom that serves.

The cluster gives a trial's agent only the services in `declarations.IN_TRIAL`. `launching` is the only way in which the
agent starts a program, and `confinement` then limits what that program can reach. Both deny whatever they don't list,
so a later feature is blocked in a trial unless it is added there. `machine` marks and erases the trial's machine.
"""
