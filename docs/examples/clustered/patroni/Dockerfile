# The image for both LRPs of patroni.yaml: diegod image build . -t patroni-debian:12
FROM debian:12-slim
# Patroni creates the database in its volume, so the package must not create one in the image.
RUN export DEBIAN_FRONTEND=noninteractive \
    && apt-get update \
    && apt-get install -y --no-install-recommends postgresql-common \
    && echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
    && apt-get install -y --no-install-recommends postgresql-15 patroni python3-etcd etcd-server etcd-client \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o postgres -g postgres /data
ENV PATH=/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8
USER postgres
