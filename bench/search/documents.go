package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// Each document has a text, one of some tags, a number, and perhaps a vector.
const (
	wordsPerDocument = 30
	tagCount         = 10
	numberMax        = 1_000_000
	dimensions       = 384

	plainSchema  = "text TEXT tag TAG n NUMERIC"
	vectorField  = "VECTOR FLAT 6 TYPE FLOAT32 DIM 384 DISTANCE_METRIC COSINE"
	vectorSchema = plainSchema + " v " + vectorField
	jsonSchema   = "$.text AS text TEXT $.tag AS tag TAG $.n AS n NUMERIC $.v AS v " + vectorField
)

// englishText returns n words from the comments of Go's source, which any developer has.
func englishText(n int) (words []string) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	must(err)
	isSeparator := func(r rune) bool { return r|0x20 < 'a' || r|0x20 > 'z' }
	must(filepath.WalkDir(strings.TrimSpace(string(root))+"/src/", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || len(words) >= n || !strings.HasSuffix(path, ".go") {
			return err
		}
		text, _ := os.ReadFile(path) // some folders have such a name
		for line := range bytes.Lines(text) {
			if comment, ok := bytes.CutPrefix(bytes.TrimSpace(line), []byte("// ")); ok && !bytes.ContainsAny(comment, "=[{_") {
				words = append(words, strings.FieldsFunc(string(comment), isSeparator)...)
			}
		}
		return nil
	}))
	if len(words) == 0 {
		must(errors.New("the installation of Go has no source"))
	}
	for len(words) < n {
		words = append(words, words...)
	}
	return words[:n]
}

func key(i int) string { return "d:" + strconv.Itoa(i) }

func (b *bench) text(i int) string {
	return strings.Join(b.words[i%b.documents*wordsPerDocument:][:wordsPerDocument], " ")
}

func tag(i int) string    { return "t" + strconv.Itoa(i%tagCount) }
func number(i int) string { return strconv.Itoa(i * 7919 % numberMax) }

func vector(i int) []float32 {
	r, v := rand.New(rand.NewPCG(uint64(i), 1)), make([]float32, dimensions)
	for j := range v {
		v[j] = float32(r.NormFloat64() / 20)
	}
	return v
}

func blob(i int) string {
	b := make([]byte, 0, 4*dimensions)
	for _, c := range vector(i) {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(c))
	}
	return string(b)
}

func (b *bench) plainHash(i int) []string {
	return []string{"HSET", key(i), "text", b.text(i), "tag", tag(i), "n", number(i)}
}

func (b *bench) vectorHash(i int) []string { return append(b.plainHash(i), "v", blob(i)) }

// jsonDocument has the digits that a program prints for a float32 that it has widened.
func (b *bench) jsonDocument(i int) []string {
	var list []byte
	for _, c := range vector(i) {
		list = strconv.AppendFloat(append(list, ','), float64(c), 'g', -1, 64)
	}
	return []string{"JSON.SET", key(i), "$", fmt.Sprintf(`{"text":%q,"tag":%q,"n":%s,"v":[%s]}`, b.text(i), tag(i), number(i), list[1:])}
}

// filterQuery matches a twentieth of the documents.
func filterQuery(i int) []string {
	return []string{"FT.SEARCH", "i", fmt.Sprintf("@tag:{%s} @n:[%d %d]", tag(i), numberMax/4, numberMax*3/4), "SORTBY", "n", "LIMIT", "0",
		"10"}
}

func nearestQuery(i int) []string {
	return []string{"FT.SEARCH", "i", "*=>[KNN 10 @v $v]", "PARAMS", "2", "v", blob(-1 - i), "NOCONTENT", "DIALECT", "2"}
}

func wordQuery(word string) func(int) []string {
	return func(int) []string { return []string{"FT.SEARCH", "i", word} }
}

func fullScan(query func(int) []string) func(int) []string {
	return func(i int) []string { return append(query(i), "FULLSCAN") }
}
