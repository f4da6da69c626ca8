package azure

import (
	"cmp"
	"net/http"
	"net/url"
	"os"

	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"gocloud.dev/blob/azureblob"

	"github.com/sabot-stream/sabot/internal/base/redirect"
)

// connect returns a client that sends each request once. It selects the credentials as package azureblob
// does, whose own client accepts no transport.
func connect(service azureblob.ServiceURL, name string, transport http.RoundTripper) (*container.Client, error) {
	address, err := url.JoinPath(string(service), name)
	if err != nil {
		return nil, err
	}
	options := &container.ClientOptions{}
	options.Transport = &http.Client{Transport: transport, CheckRedirect: redirect.Check}
	options.Retry.MaxRetries = -1

	account, key := os.Getenv("AZURE_STORAGE_ACCOUNT"), os.Getenv("AZURE_STORAGE_KEY")
	connection := cmp.Or(os.Getenv("AZURE_STORAGE_CONNECTION_STRING"), os.Getenv("AZURE_STORAGEBLOB_CONNECTIONSTRING"))
	switch {
	case account != "" && key != "":
		credential, err := container.NewSharedKeyCredential(account, key)
		if err != nil {
			return nil, err
		}
		return container.NewClientWithSharedKeyCredential(address, credential, options)
	case os.Getenv("AZURE_STORAGE_SAS_TOKEN") != "": // the token is part of the service's URL
		return container.NewClientWithNoCredential(address, options)
	case connection != "":
		return container.NewClientFromConnectionString(connection, name, options)
	}
	credential, err := azidentity.NewDefaultAzureCredential(nil)
	if err != nil {
		return nil, err
	}
	return container.NewClient(address, credential, options)
}
