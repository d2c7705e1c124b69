//go:build !amd64

package dot

func product(query []int16, vector []int8) int32 { return productGo(query, vector) }
