module watchword

go 1.19

require (
	github.com/BurntSushi/toml v1.2.0
	google.golang.org/grpc v1.64.1
	google.golang.org/protobuf v1.33.0
)
