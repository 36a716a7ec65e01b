#!/bin/bash
# A real single-node Kubernetes in namespaces of its own, without a route out. It needs root and cgroup v1.
#
#     cluster.sh fetch             unpacks the programs into $LAB/tools; only this step uses the network
#     cluster.sh up IMAGE.tar...   starts an empty cluster that has these images
#     cluster.sh run COMMAND...    runs a command on the node, such as kubectl; pods and services are reachable there
#                                  `ip netns exec staff`, `stranger` or `gateway` then leads to a host outside
#     cluster.sh down              ends every process, and deletes the cgroups and $LAB/state
#
# $LAB is a folder outside /run, /var/lib and /var/log, and not on an overlay file system.
# $DNS_TTL is how long the name server caches a pod's address, in seconds.
set -eu
: "${LAB:?name a folder}" "${PREFIX:=wwkube}" "${DNS_TTL:=30}"
self=$(realpath "$0") tools=$LAB/tools state=$LAB/state node=10.244.0.1
export LAB PREFIX DNS_TTL KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/cache
export PATH=$tools/conda/bin:$tools/usr/bin:$tools/usr/sbin:/usr/local/bin:/usr/sbin:/usr/bin
controllers="cpu cpuacct cpuset memory devices freezer blkio pids systemd"
verb=$1 && shift

init() { pgrep -P "$(cat "$state/pid")"; }
start() { "$@" >"$state/log/$1.log" 2>&1 & }
retry() { for _ in $(seq 180); do "$@" >/dev/null 2>&1 && return; sleep 1; done; "$@"; }

case $verb in
fetch)
    # Unpacked and not installed, so that no service starts on the host.
    mkdir -p "$tools" && cd "$tools"
    micromamba create -qy -p "$tools/conda" -c conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm=4 etcd coredns
    apt-get download -qq containerd runc containernetworking-plugins catatonit
    for each in *.deb; do dpkg-deb --extract "$each" . && rm "$each"; done
    # Each pod needs a process that holds its namespaces. This image has only catatonit, which is static.
    mkdir -p pause && cd pause && tar -cf layer.tar -C ../usr/bin catatonit
    printf '{"architecture":"%s","os":"linux","config":{"Entrypoint":["/catatonit","-P"]},"rootfs":%s}' \
        "$(dpkg --print-architecture)" \
        "{\"type\":\"layers\",\"diff_ids\":[\"sha256:$(sha256sum layer.tar | cut -c-64)\"]}" >config.json
    echo '[{"Config":"config.json","RepoTags":["localhost/pause:1"],"Layers":["layer.tar"]}]' >manifest.json
    tar -cf ../pause.tar manifest.json config.json layer.tar ;;
up)
    [ -d /sys/fs/cgroup/cpuset ] || { echo "this script knows only cgroup v1" >&2; exit 2; }
    mkdir "$state" "$state"/{log,lib,cni,volumes,sysctl}
    setsid -f env -i LAB="$LAB" PREFIX="$PREFIX" DNS_TTL="$DNS_TTL" "$self" confine </dev/null >"$state/boot.log" 2>&1
    retry test -e "$state/started"
    "$self" run "$self" furnish "$tools/pause.tar" "$@" ;;
confine)
    # New cgroups below the caller's own, whose limits still apply. The kubelet sees them as the roots.
    for each in $controllers; do
        parent=/sys/fs/cgroup/$each$(sed -nE "s/^[0-9]+:(name=)?$each://p" /proc/self/cgroup)
        mkdir "$parent/$PREFIX" && echo "$parent/$PREFIX" >>"$state/cgroups"
        case $each in
        cpuset) for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$parent/$PREFIX/$file"; done ;;
        cpu) echo 4096 >"$parent/$PREFIX/cpu.shares" ;; # otherwise the whole cluster weighs as much as one process
        esac
        echo $$ >"$parent/$PREFIX/cgroup.procs"
    done
    echo $$ >"$state/pid"
    exec unshare --net --mount --cgroup --uts --ipc --pid --fork --kill-child --mount-proc \
        catatonit -- "$self" boot ;;
boot)
    [ $PPID = 1 ] && [ "$(ip -o link | wc -l)" = 1 ] || { echo "not in new namespaces; use \`up\`" >&2; exit 2; }
    cd "$state" && hostname node
    umount --recursive /sys
    mount -t sysfs none /sys && mount -o remount,bind,ro /sys && mount -t tmpfs none /sys/fs/cgroup
    for each in $controllers; do
        mkdir /sys/fs/cgroup/"$each" && mount -t cgroup -o "${each/systemd/none,name=systemd}" none /sys/fs/cgroup/"$each"
    done
    # Only the sysctls of this network namespace can be written. The kubelet wants six global ones to have
    # certain values, so plain files stand in for them. The kernel keeps its own values.
    mount --bind /proc/sys /proc/sys && mount --bind /proc/sys/net /proc/sys/net && mount -o remount,bind,ro /proc/sys
    for each in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=sysctl/$(basename "${each%=*}")
        echo "${each#*=}" >"$file" && mount --bind -o ro "$file" "/proc/sys/${each%=*}"
    done
    mount -t tmpfs none /run && mount --bind lib /var/lib && mount --bind log /var/log
    mount --make-rshared / # new peer groups, since unshare has cut those with the host

    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 up type bridge && ip address add $node/16 dev pods
    ip route add 10.96.0.0/16 dev pods
    # As in most clusters, the node also has a private address outside the pods' network.
    ip address add 172.16.0.1/32 dev lo
    for each in staff=10.20.0.9 stranger=203.0.113.9 gateway=192.0.2.10; do
        host=${each%=*} address=${each#*=}
        ip netns add "$host" && ip link add "$host" up type veth peer name eth0 netns "$host"
        ip address add "${address%.*}.1/24" dev "$host" && ip -n "$host" address add "$address/24" dev eth0
        ip -n "$host" link set lo up && ip -n "$host" link set eth0 up && ip -n "$host" route add default via "${address%.*}.1"
    done
    ip route add 198.51.100.0/24 dev pods # for the addresses of load balancers
    sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1

    # All components share one certificate and one token.
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab -addext "subjectAltName=IP:$node" -keyout key -out cert
    token=$(openssl rand -hex 16) && echo "$token,admin,admin,system:masters" >tokens
    cat >kubeconfig <<END
{apiVersion: v1, kind: Config, current-context: lab, contexts: [{name: lab, context: {cluster: lab, user: lab}}],
 clusters: [{name: lab, cluster: {server: "https://$node:6443", certificate-authority: $state/cert}}],
 users: [{name: lab, user: {token: "$token"}}]}
END
    sed -i '1i ---' kubeconfig
    # host-local counts upward, so each new pod has a new address.
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/16", "routes": [{"dst": "0.0.0.0/0", "gw": "$node"}]}}]}
END
    cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true # asks for no score that would need CAP_SYS_RESOURCE
disable_apparmor = true
cni = {bin_dir = "$tools/usr/lib/cni", conf_dir = "$state/cni"}
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [$node]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true # never try to write a sysctl
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
volumePluginDir: /var/lib/kubelet/plugins-exec
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100
END
    cat >Corefile <<END
. {
    bind $node
    kubernetes cluster.local in-addr.arpa {
        kubeconfig $KUBECONFIG lab
        ttl $DNS_TTL
    }
    cache 30
    reload 2s
}
# Stands in for the upstream server, which knows no such name.
watchword second rehearsal {
    bind $node
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    start etcd --data-dir /run/etcd --unsafe-no-fsync
    start containerd --config containerd.toml
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --bind-address $node \
        --tls-cert-file cert --tls-private-key-file key --token-auth-file tokens --authorization-mode RBAC \
        --service-account-issuer lab --service-account-key-file cert --service-account-signing-key-file key \
        --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP
    retry kubectl get --raw /readyz
    start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file cert \
        --flex-volume-plugin-dir /var/lib/kubelet/plugins-exec
    start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $node
    start kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0
    start coredns -conf Corefile
    touch started && wait ;;
furnish)
    for image; do ctr --namespace k8s.io images import "$image" >/dev/null; done
    # As in the clouds, the default class has only disks, which pods can't share.
    for each in disks=true shares=false; do
        kubectl create --filename - >/dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: ${each%=*}, annotations: {storageclass.kubernetes.io/is-default-class: "${each#*=}"}}
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
END
    done
    # A stock of local volumes stands in for a provisioner. Unlike hostPath, they get fsGroup. None is used twice.
    for name in disks-{1..60} shares-{1..10}; do
        mkdir -p "$state/volumes/$name/lost+found"
        case $name in disks-*) mode=ReadWriteOnce ;; *) mode=ReadWriteMany ;; esac
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name}
spec:
  capacity: {storage: 20Gi}
  accessModes: [$mode]
  storageClassName: ${name%-*}
  local: {path: $state/volumes/$name}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
    done | kubectl create --filename - >/dev/null
    retry kubectl wait --for condition=Ready node/node
    retry kubectl get serviceaccount default ;;
run)
    exec nsenter --target "$(init)" --net --mount --pid --uts --ipc --wdns="$PWD" \
        env -i LAB="$LAB" PATH="$PATH" KUBECONFIG="$KUBECONFIG" KUBECACHEDIR="$KUBECACHEDIR" HOME="$state" "$@" ;;
down)
    # All processes, mounts, interfaces and firewall rules end with the first process of the namespace.
    if first=$(init); then kill -KILL "$first"; fi
    while read -r each; do retry find "$each" -depth -type d -delete; done <"$state/cgroups"
    rm -rf --one-file-system "$state" ;;
esac
