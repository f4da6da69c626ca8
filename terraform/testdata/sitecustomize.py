"""Fills the gaps in moto that these tests would hit. Python imports this file at startup."""

from moto.applicationautoscaling.responses import ApplicationAutoScalingResponse

ApplicationAutoScalingResponse.list_tags_for_resource = lambda self: '{"Tags": {}}'
