#!/usr/bin/env bash
# Tests continuous backup against a real S3 server, SeaweedFS, on loopback: `make s3`.
# WEED is the server's program; by default micromamba installs it. It uses the ports from PORT to PORT+8. TESTS chooses tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
port=${PORT:-18330} work=$(mktemp -d) server=
trap '[ -z "$server" ] || { kill -9 "$server"; wait "$server" 2>/dev/null || true; }; rm -rf "$work"' EXIT
if [ -z "${WEED:-}" ]; then
	micromamba create --yes --quiet --prefix "$work/env" --override-channels --channel conda-forge seaweedfs=4.18
	WEED=$work/env/bin/weed
fi

export AWS_ACCESS_KEY_ID=redoubt-test AWS_SECRET_ACCESS_KEY=secret-$RANDOM$RANDOM
unset AWS_SESSION_TOKEN
cat > "$work/s3.json" <<END
{"identities": [{"name": "test", "actions": ["Admin", "Read", "List", "Write"],
  "credentials": [{"accessKey": "$AWS_ACCESS_KEY_ID", "secretKey": "$AWS_SECRET_ACCESS_KEY"}]}]}
END
mkdir "$work/data"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=s3 -addext subjectAltName=IP:127.0.0.1 \
	-keyout "$work/s3.key" -out "$work/s3.crt" 2> /dev/null
"$WEED" server -dir="$work/data" -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=32 \
	-master.port=$((port + 1)) -master.port.grpc=$((port + 2)) -volume.port=$((port + 3)) -volume.port.grpc=$((port + 4)) \
	-filer.port=$((port + 5)) -filer.port.grpc=$((port + 6)) -filer.localSocket="$work/filer.sock" \
	-s3 -s3.port="$port" -s3.port.grpc=$((port + 7)) -s3.port.iceberg=0 -s3.localSocket="$work/s3.sock" -s3.config="$work/s3.json" \
	-s3.port.https=$((port + 8)) -s3.cert.file="$work/s3.crt" -s3.key.file="$work/s3.key" > "$work/log" 2>&1 &
server=$!

endpoint=http://127.0.0.1:$port
for bucket in backups small; do
	curl --silent --show-error --fail --noproxy 127.0.0.1 --retry 60 --retry-delay 1 --retry-all-errors --request PUT \
		--aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
		--header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$endpoint/$bucket" 2> "$work/curl" || { tail "$work/curl" "$work/log"; exit 1; }
done

tests=${TESTS:-TestStores|TestBucket|TestRestoresAfterFailovers|TestShards}
go test ./internal/objectstore -count=1 -run "$tests" -args -bucket "s3://backups/store?endpoint=$endpoint"
go test ./test/backup -count=1 -timeout 1h -v -run "$tests" \
	-args -bucket "s3://backups/prod?endpoint=$endpoint" -kills "${KILLS:-5}" -restores "${RESTORES:-20}" \
	-s3 "127.0.0.1:$port" -s3-tls "127.0.0.1:$((port + 8))" -s3-ca "$work/s3.crt" \
	-s3-shell "$WEED shell -master=127.0.0.1:$((port + 1)).$((port + 2)) -filer=127.0.0.1:$((port + 5)).$((port + 6))"
