# Sabot with Python, for jobs that have Python functions. It replaces the image of Sabot in the
# Terraform modules and in the chart. The build context must have a requirements.txt, which may be empty.
ARG SABOT=ghcr.io/sabot-stream/sabot:0.1.0
ARG PYTHON=python:3.13-slim

FROM ${SABOT} AS sabot

FROM ${PYTHON}
COPY requirements.txt /etc/sabot-requirements.txt
RUN pip install --no-cache-dir -r /etc/sabot-requirements.txt
# Packages that call getpass.getuser fail if the user has no name.
RUN echo 'sabot:x:65532:65532::/tmp:/usr/sbin/nologin' >> /etc/passwd && echo 'sabot:x:65532:' >> /etc/group
RUN install -d -o 65532 -g 65532 /data
COPY --from=sabot /usr/bin/sabot /usr/bin/sabot
COPY --from=sabot /usr/share/licenses/sabot /usr/share/licenses/sabot
COPY --from=sabot /usr/share/zoneinfo.zip /usr/share/zoneinfo.zip
ENV ZONEINFO=/usr/share/zoneinfo.zip
# On Lambda and under the chart, only /tmp is writable.
ENV HOME=/tmp PYTHONDONTWRITEBYTECODE=1 SABOT_PYTHON=/usr/local/bin/python3
USER 65532:65532
WORKDIR /data
# Lambda needs sabot without arguments, and the health check on ECS needs it as process 1.
ENTRYPOINT ["/usr/bin/sabot"]
CMD []
