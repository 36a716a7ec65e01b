"""The client of Watchword's own programs. Other programs use `watchword.client`: any release may change this one."""

from watchword.app_calls import AppCalls
from watchword.break_in_calls import BreakInCalls
from watchword.client import Client
from watchword.errand_calls import ErrandCalls
from watchword.problem_calls import ProblemCalls
from watchword.self_service_calls import SelfServiceCalls
from watchword.site_calls import SiteCalls
from watchword.staff_calls import StaffCalls


class InternalClient(
    Client, AppCalls, BreakInCalls, ErrandCalls, ProblemCalls, SelfServiceCalls, SiteCalls, StaffCalls
):
    """A `Client` that also has the calls of the console, the portal, the app, the connectors' jobs and the site."""
