// Calls hive's HTTP API with a client generated from the node's OpenAPI document.
// Run it: export HIVE_URL=http://127.0.0.1:7480 HIVE_TOKEN=$(hive token create); go generate && go run .
package main

//go:generate go tool oapi-codegen -package main -generate types,client -o hive.go $HIVE_URL/openapi.json

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

type response interface {
	StatusCode() int
	GetBody() []byte
}

// must ends the program unless the call succeeded.
func must[R response](answer R, err error) R {
	if err != nil {
		log.Fatal(err)
	}
	if answer.StatusCode() != http.StatusOK {
		log.Fatalf("%s", answer.GetBody())
	}
	return answer
}

func authorize(_ context.Context, request *http.Request) error {
	request.Header.Set("Authorization", "Bearer "+os.Getenv("HIVE_TOKEN"))
	return nil
}

func main() {
	ctx := context.Background()
	hive, err := NewClientWithResponses(os.Getenv("HIVE_URL"), WithRequestEditorFn(authorize))
	if err != nil {
		log.Fatal(err)
	}
	tags := &[]string{"go-example"}

	for _, text := range []string{"Pump seven was replaced in May", "Gate three is shut"} {
		must(hive.RememberWithResponse(ctx, nil, RememberJSONRequestBody{Text: text, Tags: tags}))
	}

	question := RecallJSONRequestBody{Text: "which pump is new?", Tags: tags}
	best := must(hive.RecallWithResponse(ctx, question)).JSON200.Hits[0]
	stored := time.UnixMilli(best.AdmittedAtMs).UTC()
	fmt.Printf("%s (%s, %s)\n", best.Text, best.AuthorName, stored.Format(time.RFC3339))

	var ids []string
	query := ListJSONRequestBody{Tags: tags, Count: new(int64(1))}
	for {
		page := must(hive.ListWithResponse(ctx, query)).JSON200
		for _, memory := range page.Memories {
			ids = append(ids, memory.Id)
		}
		if page.Cursor == "" {
			break
		}
		query.Cursor = &page.Cursor
	}

	must(hive.ForgetWithResponse(ctx, nil, ForgetJSONRequestBody{Ids: &ids}))
	fmt.Printf("Forgot %d memories.\n", len(ids))
}
